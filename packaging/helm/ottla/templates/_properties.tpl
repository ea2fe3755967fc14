{{/* The properties that the chart sets for each component, as input for "ottla.properties". */}}

{{/* (root, component): shared by brokers and dedicated controllers. */}}
{{- define "ottla.properties.node" -}}
{{- $ := first . -}}
{{- $isBroker := eq (last .) "node" -}}
{{- $security := $.Values.security -}}
{{- $servers := dict "ottla.http.listener" 8080 -}}
{{- if and $isBroker $.Values.schemaRegistry.enabled }}
  {{- $_ := set $servers "ottla.schema.registry.listener" 8081 }}
{{- end -}}
{{- $directories := list "/var/lib/ottla/data" -}}
{{- if or ($.Values.controllers).enabled $.Values.storage.additionalVolumes }}
  {{- /* guard-quorum.sh puts a file in the place of the usual directory. */}}
  {{- $directories = list "/var/lib/ottla/log" }}
{{- end -}}
{{- range $volume, $_ := ternary $.Values.storage.additionalVolumes dict $isBroker }}
  {{- $directories = append $directories (printf "/mnt/volumes/%s/log" $volume) }}
{{- end -}}
node.id: null
broker.id: null
process.roles: null
listeners: null
advertised.listeners: null
{{- if $.Values.rack.enabled }}
broker.rack: null
{{- end }}
log.dirs: {{ join "," $directories }}
metadata.log.dir: null
{{- if gt (len $directories) 1 }}
{{- /* A volume can be added later. guard-volumes.sh detects one that is missing. */}}
ottla.auto.format.enable: "true"
{{- end }}
controller.quorum.voters: {{ include "ottla.quorum" $ }}
controller.listener.names: CONTROLLER
inter.broker.listener.name: INTERNAL
{{- range $key, $port := $servers }}
{{ $key }}: "{{ include "ottla.scheme" $ }}://:{{ $port }}"
{{- if $security.enabled }}
{{ $key }}.authentication.method: BASIC
{{- end }}
{{- end }}
{{- if and $security.enabled (not $isBroker) }}
{{- /* Only brokers can verify the passwords of the cluster's users. */}}
ottla.http.listener.java.security.auth.login.config: /mnt/config/login.conf
ottla.http.listener.authentication.realm: KafkaConnect
{{- end }}
{{- if $security.enabled }}
listener.security.protocol.map: CLIENT:SASL_SSL,EXTERNAL:SASL_SSL,INTERNAL:SSL,CONTROLLER:SSL
listener.name.internal.ssl.client.auth: required
listener.name.controller.ssl.client.auth: required
ssl.keystore.location: /tmp/keystore.pem
ssl.truststore.location: /mnt/tls/ca.crt
{{- if not (hasKey $.Values.config "sasl.enabled.mechanisms") }}
sasl.enabled.mechanisms: SCRAM-SHA-512,SCRAM-SHA-256
{{- end }}
authorizer.class.name: org.apache.kafka.metadata.authorizer.StandardAuthorizer
super.users: {{ prepend $security.superUsers $security.nodeSubject | join ";User:" | print "User:" | quote }}
{{- else }}
listener.security.protocol.map: CLIENT:PLAINTEXT,EXTERNAL:PLAINTEXT,INTERNAL:PLAINTEXT,CONTROLLER:PLAINTEXT
{{- end }}
{{- end }}

{{/* (root, Kafka user): shared by Connect and SQL. */}}
{{- define "ottla.properties.server" -}}
{{- $ := first . -}}
bootstrap.servers: {{ include "ottla.host" $ }}:9092
{{- if $.Values.security.enabled }}
security.protocol: SASL_SSL
sasl.mechanism: SCRAM-SHA-512
sasl.username: {{ last . | quote }}
sasl.password: null
ssl.keystore.location: /tmp/keystore.pem
ssl.truststore.location: /mnt/ca/ca.crt
java.security.auth.login.config: /mnt/config/login.conf
authentication.method: BASIC
authentication.realm: KafkaConnect
{{- end }}
{{- end }}

{{/* The JAAS configuration for the users of a loginsSecret. */}}
{{- define "ottla.loginConfig" -}}
{{- $module := "org.apache.kafka.connect.rest.basic.auth.extension.PropertyFileLoginModule" -}}
KafkaConnect { {{ $module }} required file="/mnt/logins/users"; };
{{- end }}

{{- define "ottla.connectGroup" -}}
{{ include "ottla.name" . }}-connect
{{- end }}

{{- define "ottla.properties.connect" -}}
{{- $group := include "ottla.connectGroup" . -}}
{{ include "ottla.properties.server" (list . .Values.connect.user) }}
listeners: "{{ include "ottla.scheme" . }}://:8083"
rest.advertised.host.name: null
group.id: {{ $group }}
config.storage.topic: {{ $group }}-configs
offset.storage.topic: {{ $group }}-offsets
status.storage.topic: {{ $group }}-status
{{- if .Values.security.enabled }}
rest.extension.classes: org.apache.kafka.connect.rest.basic.auth.extension.BasicAuthSecurityRestExtension
authentication.skip.paths: /health
{{- end }}
{{- end }}

{{- define "ottla.sqlService" -}}
{{ include "ottla.name" . }}_
{{- end }}

{{- define "ottla.properties.sql" -}}
{{ include "ottla.properties.server" (list . .Values.sql.user) }}
listeners: "{{ include "ottla.scheme" . }}://:8088"
ksql.advertised.listener: null
ksql.service.id: {{ include "ottla.sqlService" . }}
ksql.streams.state.dir: /var/lib/ottla/sql
{{- if .Values.schemaRegistry.enabled }}
ksql.schema.registry.url: {{ include "ottla.scheme" . }}://{{ include "ottla.host" . }}:8081
{{- if .Values.security.enabled }}
ksql.schema.registry.basic.auth.credentials.source: USER_INFO
ksql.schema.registry.ssl.truststore.location: /mnt/ca/ca.crt
{{- end }}
{{- end }}
{{- if .Values.connect.enabled }}
ksql.connect.url: {{ include "ottla.scheme" . }}://{{ include "ottla.name" . }}-connect.{{ include "ottla.domain" . }}:8083
{{- end }}
{{- end }}
