# Alert rules for Prometheus. docs/operate/alerts.md has a runbook for each.
groups:
  - name: ottla
    rules:
      - alert: KafkaNodeDown
        expr: up{job=~".*(kafka|ottla).*"} == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} is not responding"
          runbook: docs/operate/alerts.md#kafkanodedown
      - alert: KafkaActiveController
        expr: sum(kafka_controller_kafkacontroller_activecontrollercount) != 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} active controllers instead of one"
          runbook: docs/operate/alerts.md#kafkaactivecontroller
      - alert: KafkaOfflinePartitions
        expr: max(kafka_controller_kafkacontroller_offlinepartitionscount) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} partitions have no leader"
          runbook: docs/operate/alerts.md#kafkaofflinepartitions
      - alert: KafkaUncleanLeaderElection
        # Every controller counts each election.
        expr: max(increase(kafka_controller_controllerstats_uncleanleaderelections_total[10m])) > 0
        labels: {severity: critical}
        annotations:
          summary: "an unclean leader election may have lost records"
          runbook: docs/operate/alerts.md#kafkauncleanleaderelection
      - alert: KafkaUnderMinIsr
        expr: sum(kafka_server_replicamanager_underminisrpartitioncount) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} partitions are rejecting writes with acks=all"
          runbook: docs/operate/alerts.md#kafkaunderminisr
      - alert: KafkaUnderReplicatedPartitions
        expr: sum(kafka_server_replicamanager_underreplicatedpartitions) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} partitions are under-replicated"
          runbook: docs/operate/alerts.md#kafkaunderreplicatedpartitions
      - alert: KafkaOfflineLogDirectory
        expr: kafka_log_logmanager_offlinelogdirectorycount > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} log directories of {{ $labels.instance }} have failed"
          runbook: docs/operate/alerts.md#kafkaofflinelogdirectory
      - alert: KafkaDiskStalled
        expr: ottla_log_dir_stalled > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.log_dir }} of {{ $labels.instance }} is not completing writes"
          runbook: docs/operate/alerts.md#kafkadiskstalled
      - alert: KafkaMetadataStalled
        expr: ottla_metadata_stalled > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has stopped writing or applying metadata"
          runbook: docs/operate/alerts.md#kafkametadatastalled
      - alert: KafkaRequestMemoryExhausted
        expr: ottla_request_memory_exhausted > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has no memory for new requests"
          runbook: docs/operate/alerts.md#kafkarequestmemoryexhausted
      - alert: KafkaConnectionLimit
        expr: ottla_connection_limit_reached > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} accepts no more clients"
          runbook: docs/operate/alerts.md#kafkaconnectionlimit
      - alert: KafkaDiskAlmostFull
        expr: ottla_log_dir_usable_bytes / ottla_log_dir_total_bytes < 0.1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.log_dir }} of {{ $labels.instance }} has {{ $value | humanizePercentage }} left"
          runbook: docs/operate/alerts.md#kafkadiskalmostfull
      - alert: KafkaDiskFullSoon
        expr: predict_linear(ottla_log_dir_usable_bytes[6h], 24 * 3600) < 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.log_dir }} of {{ $labels.instance }} will be full within a day at this rate"
          runbook: docs/operate/alerts.md#kafkadiskfullsoon
      - alert: KafkaConsumerLag
        expr: max by (group) (kafka_consumergroup_group_max_lag_seconds) > 300
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "group {{ $labels.group }} is {{ $value | humanizeDuration }} behind"
          runbook: docs/operate/alerts.md#kafkaconsumerlag
      - alert: KafkaLateTransactions
        expr: sum(kafka_server_replicamanager_partitionswithlatetransactionscount) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "a transaction is blocking consumers on {{ $value }} partitions"
          runbook: docs/operate/alerts.md#kafkalatetransactions
      - alert: SqlQueriesStopped
        expr: sum by (instance) (ottla_sql_queries{state=~"ERROR|STOPPED|WAITING"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} SQL queries of {{ $labels.instance }} are not running"
          runbook: docs/operate/alerts.md#sqlqueriesstopped
      - alert: KafkaSlowProduce
        expr: max by (instance) (kafka_network_requestmetrics_totaltimems{request="Produce", quantile="0.99"}) > 500
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "produce requests of {{ $labels.instance }} take {{ $value }} ms (99th percentile)"
          runbook: docs/operate/alerts.md#kafkaslowproduce
      - alert: KafkaBusyBroker
        expr: kafka_server_kafkarequesthandlerpool_requesthandleravgidle_percent < 0.2
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "the worker threads of {{ $labels.instance }} are idle for only {{ $value | humanizePercentage }} of the time"
          runbook: docs/operate/alerts.md#kafkabusybroker
      - alert: KafkaUnstableIsr
        expr: sum by (instance) (increase(kafka_server_replicamanager_isrshrinks_total[15m])) > 20
        labels: {severity: warning}
        annotations:
          summary: "followers left the ISRs of {{ $labels.instance }} {{ $value }} times in 15 minutes"
          runbook: docs/operate/alerts.md#kafkaunstableisr
      - alert: KafkaFileDescriptors
        expr: process_open_fds{job=~".*(kafka|ottla).*"} / process_max_fds > 0.85
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} uses {{ $value | humanizePercentage }} of its file descriptors"
          runbook: docs/operate/alerts.md#kafkafiledescriptors
      - alert: DelayedDelivery
        expr: count by (topic) (ottla_delay_lag_seconds > 60 or ottla_delay_problem > 0 or ottla_delay_lost_total > 0 unless ottla_delay_lost_total == ottla_delay_lost_total offset 1h)
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "delayed records for {{ $labels.topic }} are late, lost or at risk"
          runbook: docs/operate/alerts.md#delayeddelivery
      - alert: DelayedDeadLetters
        expr: time() - max by (topic) (ottla_delay_last_dead_letter_timestamp_seconds) < 900
        labels: {severity: warning}
        annotations:
          summary: "delayed records for {{ $labels.topic }} were invalid or rejected"
          runbook: docs/operate/alerts.md#delayeddeadletters
      - alert: DelayedLateDeliveries
        expr: time() - max by (topic) (ottla_delay_last_late_delivery_timestamp_seconds) < 900
        labels: {severity: warning}
        annotations:
          summary: "delayed records for {{ $labels.topic }} were delivered more than 10 s late"
          runbook: docs/operate/alerts.md#delayedlatedeliveries
      - alert: DelayedUnmatchedCancellations
        expr: sum by (topic) (increase(ottla_delay_unmatched_cancellations_total[15m])) > 0.1 * sum by (topic) (increase(ottla_delay_canceled_total[15m]))
        labels: {severity: warning}
        annotations:
          summary: "cancellations for {{ $labels.topic }} found no waiting record"
          runbook: docs/operate/alerts.md#delayedunmatchedcancellations
      - alert: ShareDeadLetters
        expr: increase(ottla_share_dead_letters_total[15m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "share groups wrote dead letters on {{ $labels.instance }}"
          runbook: docs/operate/alerts.md#sharedeadletters
      - alert: ShareDeadLettersDropped
        expr: increase(ottla_share_dropped_dead_letters_total[15m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} could not write the dead letters of a share group"
          runbook: docs/operate/alerts.md#sharedeadlettersdropped
      - alert: KafkaClock
        expr: abs(ottla_time_seconds - timestamp(ottla_time_seconds)) > 5
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "the clock of {{ $labels.instance }} is {{ $value | humanizeDuration }} off from Prometheus"
          runbook: docs/operate/alerts.md#kafkaclock
      - alert: KafkaAuditLog
        expr: ottla_audit_log_failing > 0 or increase(ottla_audit_dropped_events_total[15m]) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot record all audit events"
          runbook: docs/operate/alerts.md#kafkaauditlog
      - alert: KafkaCertificateExpiry
        expr: min by (job, instance, store, subject) (ottla_certificate_expiry_timestamp_seconds) - time() < 30 * 86400
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.subject }} in a {{ $labels.store }} of {{ $labels.instance }} has {{ $value | humanizeDuration }} left"
          runbook: docs/operate/alerts.md#kafkacertificateexpiry
      - alert: KafkaUncleanablePartitions
        expr: kafka_log_logcleanermanager_uncleanable_partitions_count > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "compaction of {{ $value }} partitions has stopped on {{ $labels.instance }}"
          runbook: docs/operate/alerts.md#kafkauncleanablepartitions
      - alert: KafkaDamagedReplicas
        expr: ottla_log_damaged_replicas > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} replicas on {{ $labels.instance }} are damaged and not yet repaired"
          runbook: docs/operate/alerts.md#kafkadamagedreplicas
      - alert: KafkaRecordsLost
        # A loss that is found at startup precedes the first scrape, so increase() would miss it.
        expr: ottla_log_lost_offsets_total > 0 unless ottla_log_lost_offsets_total == ottla_log_lost_offsets_total offset 1h
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has found {{ $value }} offsets that no replica has"
          runbook: docs/operate/alerts.md#kafkarecordslost
      - alert: KafkaRemoteStorageFailing
        expr: ottla_remote_log_problem_partitions{problem=~"copy|read|corrupt|metadata|election|missing-segments|not-enabled"} > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} partitions on {{ $labels.instance }} cannot use remote storage: {{ $labels.problem }}"
          runbook: docs/operate/alerts.md#kafkaremotestoragefailing
      - alert: KafkaRemoteDeletionFailing
        expr: ottla_remote_log_problem_partitions{problem="delete"} > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot delete remote segments of {{ $value }} partitions"
          runbook: docs/operate/alerts.md#kafkaremotedeletionfailing
      - alert: KafkaMetricsOmitted
        expr: ottla_metrics_omitted{kind="group partition"} > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} reports no lag for {{ $value }} group partitions"
          runbook: docs/operate/alerts.md#kafkametricsomitted
      - alert: KafkaLinkBehind
        expr: max by (job, link) (ottla_link_lag_seconds) > 300
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "link {{ $labels.link }} is {{ $value | humanizeDuration }} behind its source"
          runbook: docs/operate/alerts.md#kafkalinkbehind
      - alert: KafkaLinkDegraded
        expr: sum by (job, link) (ottla_link_stopped_topics > 0 or ottla_link_problems > 0)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "link {{ $labels.link }} has stopped topics or errors"
          runbook: docs/operate/alerts.md#kafkalinkdegraded
      - alert: ConnectorFailed
        expr: kafka_connect_connector_status{status="failed"} == 1
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "connector {{ $labels.connector }} has failed or makes no progress"
          runbook: docs/operate/alerts.md#connectorfailed
