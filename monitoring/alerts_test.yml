# promtool test rules monitoring/alerts_test.yml
rule_files: [alerts.yml]
evaluation_interval: 1m
tests:
  - name: a healthy cluster is silent
    interval: 1m
    input_series:
      - {series: 'up{job="kafka", instance="a"}', values: '1x30'}
      - {series: 'kafka_controller_kafkacontroller_activecontrollercount{instance="a"}', values: '1x30'}
      - {series: 'kafka_controller_kafkacontroller_activecontrollercount{instance="b"}', values: '0x30'}
      - {series: 'kafka_controller_kafkacontroller_offlinepartitionscount{instance="a"}', values: '0x30'}
      - {series: 'kafka_server_replicamanager_underminisrpartitioncount{instance="a"}', values: '0x30'}
    alert_rule_test:
      - {eval_time: 20m, alertname: KafkaNodeDown}
      - {eval_time: 20m, alertname: KafkaActiveController}
      - {eval_time: 20m, alertname: KafkaOfflinePartitions}
      - {eval_time: 20m, alertname: KafkaUnderMinIsr}
  - name: each controller counts offline partitions, and the alert counts them once
    interval: 1m
    input_series:
      - {series: 'kafka_controller_kafkacontroller_offlinepartitionscount{instance="a"}', values: '2x30'}
      - {series: 'kafka_controller_kafkacontroller_offlinepartitionscount{instance="b"}', values: '2x30'}
    alert_rule_test:
      - eval_time: 5m
        alertname: KafkaOfflinePartitions
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations: {summary: "2 partitions have no leader", runbook: "docs/operate/alerts.md#kafkaofflinepartitions"}
  - name: an unclean election is reported for ten minutes
    interval: 1m
    input_series:
      - {series: 'kafka_controller_controllerstats_uncleanleaderelections_total{instance="a"}', values: '0x4 1x25'}
      - {series: 'kafka_controller_controllerstats_uncleanleaderelections_total{instance="b"}', values: '0x4 1x25'}
    alert_rule_test:
      - eval_time: 8m
        alertname: KafkaUncleanLeaderElection
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations: {summary: "an unclean leader election may have lost records", runbook: "docs/operate/alerts.md#kafkauncleanleaderelection"}
      - {eval_time: 20m, alertname: KafkaUncleanLeaderElection}
  - name: a group that is late for ten minutes
    interval: 1m
    input_series:
      - {series: 'kafka_consumergroup_group_max_lag_seconds{group="billing"}', values: '400x30'}
      - {series: 'kafka_consumergroup_group_max_lag_seconds{group="search"}', values: '3x30'}
      # It has read everything. The marker of the last transaction is no lag.
      - {series: 'kafka_consumergroup_group_max_lag_seconds{group="payments"}', values: '0x30'}
    alert_rule_test:
      - {eval_time: 5m, alertname: KafkaConsumerLag}
      - eval_time: 15m
        alertname: KafkaConsumerLag
        exp_alerts:
          - exp_labels: {severity: warning, group: billing}
            exp_annotations: {summary: "group billing is 6m 40s behind", runbook: "docs/operate/alerts.md#kafkaconsumerlag"}
  - name: a transaction that nobody ends
    interval: 1m
    input_series:
      - {series: 'kafka_server_replicamanager_partitionswithlatetransactionscount{instance="a"}', values: '0x10 2x20'}
      - {series: 'kafka_server_replicamanager_partitionswithlatetransactionscount{instance="b"}', values: '0x10 1x20'}
    alert_rule_test:
      - {eval_time: 10m, alertname: KafkaLateTransactions}
      - eval_time: 20m
        alertname: KafkaLateTransactions
        exp_alerts:
          - exp_labels: {severity: warning}
            exp_annotations:
              summary: "a transaction is blocking consumers on 3 partitions"
              runbook: "docs/operate/alerts.md#kafkalatetransactions"
  - name: queries without a place for their state, and others that ended their node
    interval: 1m
    input_series:
      - {series: 'ottla_sql_queries{instance="a", state="RUNNING"}', values: '3x20'}
      - {series: 'ottla_sql_queries{instance="a", state="PAUSED"}', values: '1x20'}
      - {series: 'ottla_sql_queries{instance="b", state="ERROR"}', values: '0x5 1x15'}
      - {series: 'ottla_sql_queries{instance="b", state="STOPPED"}', values: '0x5 2x15'}
    alert_rule_test:
      - {eval_time: 5m, alertname: SqlQueriesStopped}
      - eval_time: 15m
        alertname: SqlQueriesStopped
        exp_alerts:
          - exp_labels: {severity: warning, instance: b}
            exp_annotations:
              summary: "3 SQL queries of b are not running"
              runbook: "docs/operate/alerts.md#sqlqueriesstopped"
  - name: delayed records that are late, and a loss that is reported for an hour
    interval: 1m
    input_series:
      - {series: 'ottla_delay_lag_seconds{topic="late", partition="0"}', values: '0x80 0+60x20'}
      - {series: 'ottla_delay_lost_total{topic="lost", partition="0"}', values: '3x100'}
    alert_rule_test:
      - eval_time: 10m
        alertname: DelayedDelivery
        exp_alerts:
          - exp_labels: {severity: warning, topic: lost}
            exp_annotations:
              summary: "delayed records for lost are late, lost or at risk"
              runbook: "docs/operate/alerts.md#delayeddelivery"
      - eval_time: 90m
        alertname: DelayedDelivery
        exp_alerts:
          - exp_labels: {severity: warning, topic: late}
            exp_annotations:
              summary: "delayed records for late are late, lost or at risk"
              runbook: "docs/operate/alerts.md#delayeddelivery"
  - name: dead letters, late deliveries and unmatched cancellations are reported for 15 minutes
    interval: 1m
    input_series:
      - {series: 'ottla_delay_last_dead_letter_timestamp_seconds{topic="a"}', values: '_x6 330x40'}
      - {series: 'ottla_delay_last_late_delivery_timestamp_seconds{topic="a"}', values: '_x6 330x40'}
      - {series: 'ottla_delay_unmatched_cancellations_total{topic="a"}', values: '0x5 3x40'}
      - {series: 'ottla_share_dead_letters_total{instance="a"}', values: '0x5 3x40'}
      - {series: 'ottla_share_dropped_dead_letters_total{instance="a"}', values: '0x5 3x40'}
      - {series: 'ottla_delay_canceled_total{topic="a"}', values: '0+1x45'}
    alert_rule_test:
      - eval_time: 10m
        alertname: DelayedDeadLetters
        exp_alerts:
          - exp_labels: {severity: warning, topic: a}
            exp_annotations:
              summary: "delayed records for a were invalid or rejected"
              runbook: "docs/operate/alerts.md#delayeddeadletters"
      - {eval_time: 30m, alertname: DelayedDeadLetters, exp_alerts: []}
      - eval_time: 10m
        alertname: DelayedLateDeliveries
        exp_alerts:
          - exp_labels: {severity: warning, topic: a}
            exp_annotations:
              summary: "delayed records for a were delivered more than 10 s late"
              runbook: "docs/operate/alerts.md#delayedlatedeliveries"
      - {eval_time: 30m, alertname: DelayedLateDeliveries, exp_alerts: []}
      - eval_time: 10m
        alertname: DelayedUnmatchedCancellations
        exp_alerts:
          - exp_labels: {severity: warning, topic: a}
            exp_annotations:
              summary: "cancellations for a found no waiting record"
              runbook: "docs/operate/alerts.md#delayedunmatchedcancellations"
      - {eval_time: 30m, alertname: DelayedUnmatchedCancellations, exp_alerts: []}
      - eval_time: 10m
        alertname: ShareDeadLetters
        exp_alerts:
          - exp_labels: {severity: warning, instance: a}
            exp_annotations:
              summary: "share groups wrote dead letters on a"
              runbook: "docs/operate/alerts.md#sharedeadletters"
      - {eval_time: 30m, alertname: ShareDeadLetters, exp_alerts: []}
      - eval_time: 10m
        alertname: ShareDeadLettersDropped
        exp_alerts:
          - exp_labels: {severity: warning, instance: a}
            exp_annotations:
              summary: "a could not write the dead letters of a share group"
              runbook: "docs/operate/alerts.md#sharedeadlettersdropped"
      - {eval_time: 30m, alertname: ShareDeadLettersDropped, exp_alerts: []}
  - name: a clock that is wrong by ten seconds for five minutes
    interval: 1m
    input_series:
      # The clock of Prometheus begins at 0.
      - {series: 'ottla_time_seconds{instance="right"}', values: '0.2+60x30'}
      - {series: 'ottla_time_seconds{instance="behind"}', values: '-10+60x30'}
    alert_rule_test:
      - {eval_time: 3m, alertname: KafkaClock}
      - eval_time: 10m
        alertname: KafkaClock
        exp_alerts:
          - exp_labels: {severity: warning, instance: behind}
            exp_annotations:
              summary: "the clock of behind is 10s off from Prometheus"
              runbook: "docs/operate/alerts.md#kafkaclock"
  - name: a certificate expires soon, and is renewed
    interval: 1m
    input_series:
      - {series: 'ottla_certificate_expiry_timestamp_seconds{instance="a",listener="A",store="keystore",subject="CN=node"}', values: '87000x15 9000000x15'}
      - {series: 'ottla_certificate_expiry_timestamp_seconds{instance="a",listener="A",store="truststore",subject="CN=ca"}', values: '2600000x30'}
    alert_rule_test:
      - eval_time: 10m
        alertname: KafkaCertificateExpiry
        exp_alerts:
          - exp_labels: {severity: warning, instance: a, store: keystore, subject: CN=node}
            exp_annotations:
              summary: "CN=node in a keystore of a has 1d 0h 0m 0s left"
              runbook: "docs/operate/alerts.md#kafkacertificateexpiry"
      - {eval_time: 20m, alertname: KafkaCertificateExpiry}
  - name: a link with a stopped topic falls behind
    interval: 1m
    input_series:
      - {series: 'ottla_link_lag_seconds{instance="a",link="move"}', values: '0x30'}
      - {series: 'ottla_link_lag_seconds{instance="b",link="move"}', values: '0+60x30'}
      - {series: 'ottla_link_stopped_topics{instance="b",link="move"}', values: '1x30'}
      - {series: 'ottla_link_problems{instance="b",link="healthy"}', values: '0 1 0x28'}
    alert_rule_test:
      - {eval_time: 8m, alertname: KafkaLinkBehind}
      - eval_time: 15m
        alertname: KafkaLinkBehind
        exp_alerts:
          - exp_labels: {severity: warning, link: move}
            exp_annotations:
              summary: "link move is 15m 0s behind its source"
              runbook: "docs/operate/alerts.md#kafkalinkbehind"
      - eval_time: 8m
        alertname: KafkaLinkDegraded
        exp_alerts:
          - exp_labels: {severity: warning, link: move}
            exp_annotations:
              summary: "link move has stopped topics or errors"
              runbook: "docs/operate/alerts.md#kafkalinkdegraded"
  - name: audit log
    interval: 1m
    input_series:
      - {series: 'ottla_audit_log_failing{instance="a"}', values: '0x4 1x10'}
      - {series: 'ottla_audit_dropped_events_total{instance="b"}', values: '7x15'}
    alert_rule_test:
      - {eval_time: 3m, alertname: KafkaAuditLog}
      - eval_time: 8m
        alertname: KafkaAuditLog
        exp_alerts:
          - exp_labels: {severity: warning, instance: a}
            exp_annotations:
              summary: "a cannot record all audit events"
              runbook: "docs/operate/alerts.md#kafkaauditlog"
  - name: compaction and omitted metrics
    interval: 1m
    input_series:
      - {series: 'kafka_log_logcleanermanager_uncleanable_partitions_count{instance="a"}', values: '0x4 2x20'}
      - {series: 'ottla_metrics_omitted{instance="a",kind="group partition"}', values: '7x25'}
    alert_rule_test:
      - {eval_time: 8m, alertname: KafkaUncleanablePartitions}
      - eval_time: 12m
        alertname: KafkaUncleanablePartitions
        exp_alerts:
          - exp_labels: {severity: warning, instance: a}
            exp_annotations:
              summary: "compaction of 2 partitions has stopped on a"
              runbook: "docs/operate/alerts.md#kafkauncleanablepartitions"
      - eval_time: 20m
        alertname: KafkaMetricsOmitted
        exp_alerts:
          - exp_labels: {severity: warning, instance: a, kind: group partition}
            exp_annotations:
              summary: "a reports no lag for 7 group partitions"
              runbook: "docs/operate/alerts.md#kafkametricsomitted"
  - name: remote storage fails for long, and a single failed read is silent
    interval: 1m
    input_series:
      - {series: 'ottla_remote_log_problem_partitions{instance="a",problem="copy"}', values: '0x4 3x40'}
      - {series: 'ottla_remote_log_problem_partitions{instance="a",problem="read"}', values: '0x4 1x2 0x38'}
      - {series: 'ottla_remote_log_problem_partitions{instance="a",problem="delete"}', values: '2x45'}
      - {series: 'ottla_remote_log_problem_partitions{instance="a",problem="unknown-segments"}', values: '1x45'}
    alert_rule_test:
      - {eval_time: 7m, alertname: KafkaRemoteStorageFailing}
      - eval_time: 12m
        alertname: KafkaRemoteStorageFailing
        exp_alerts:
          - exp_labels: {severity: critical, instance: a, problem: copy}
            exp_annotations:
              summary: "3 partitions on a cannot use remote storage: copy"
              runbook: "docs/operate/alerts.md#kafkaremotestoragefailing"
      - {eval_time: 20m, alertname: KafkaRemoteDeletionFailing}
      - eval_time: 35m
        alertname: KafkaRemoteDeletionFailing
        exp_alerts:
          - exp_labels: {severity: warning, instance: a, problem: delete}
            exp_annotations:
              summary: "a cannot delete remote segments of 2 partitions"
              runbook: "docs/operate/alerts.md#kafkaremotedeletionfailing"
  - name: a replica stays damaged, and one that is rebuilt is silent
    interval: 1m
    input_series:
      - {series: 'ottla_log_damaged_replicas{instance="a"}', values: '2x10'}
      - {series: 'ottla_log_damaged_replicas{instance="b"}', values: '0x5 1 0x3'}
    alert_rule_test:
      - eval_time: 6m
        alertname: KafkaDamagedReplicas
        exp_alerts:
          - exp_labels: {severity: critical, instance: a}
            exp_annotations:
              summary: "2 replicas on a are damaged and not yet repaired"
              runbook: "docs/operate/alerts.md#kafkadamagedreplicas"
  - name: a loss that is found at startup is reported for an hour
    interval: 1m
    input_series:
      - {series: 'ottla_log_lost_offsets_total{instance="a"}', values: '40x70'}
      - {series: 'ottla_log_lost_offsets_total{instance="b"}', values: '0x70'}
    alert_rule_test:
      - eval_time: 1m
        alertname: KafkaRecordsLost
        exp_alerts:
          - exp_labels: {severity: critical, instance: a}
            exp_annotations:
              summary: "a has found 40 offsets that no replica has"
              runbook: "docs/operate/alerts.md#kafkarecordslost"
      - eval_time: 65m
        alertname: KafkaRecordsLost
        exp_alerts: []
