{{/*
Templates that take a list expect the root context first. A component is node, controller, connect, sql, setup or check.
`controllers` and `storage.additionalVolumes` are missing after `helm upgrade --reuse-values` from 0.4.
*/}}

{{- define "ottla.name" -}}
{{ .Values.fullnameOverride | default (print .Release.Name (ternary "" "-ottla" (contains "ottla" .Release.Name))) }}
{{- end }}

{{- define "ottla.voters" -}}
{{ min 3 (int .Values.replicas) }}
{{- end }}

{{/* The node ID of the first dedicated controller. Brokers count from 0. */}}
{{- define "ottla.firstControllerId" -}}
9000
{{- end }}

{{- define "ottla.controllersDomain" -}}
{{ include "ottla.name" . }}-controller.{{ include "ottla.domain" . }}
{{- end }}

{{/* The value of controller.quorum.voters. */}}
{{- define "ottla.quorum" -}}
{{- $prefix := include "ottla.name" . }}
{{- $domain := include "ottla.nodesDomain" . }}
{{- $count := include "ottla.voters" . }}
{{- $first := 0 }}
{{- if (.Values.controllers).enabled }}
  {{- $prefix = print $prefix "-controller" }}
  {{- $domain = include "ottla.controllersDomain" . }}
  {{- $count = .Values.controllers.replicas }}
  {{- $first = include "ottla.firstControllerId" . }}
{{- end }}
{{- range until (int $count) }}{{ if . }},{{ end }}{{ add $first . }}@{{ $prefix }}-{{ . }}.{{ $domain }}:9093{{ end }}
{{- end }}

{{/* Lowers the replication defaults of values.yaml and of Kafka in .Values.config if there is only one broker. */}}
{{- define "ottla.applySingleNodeDefaults" -}}
{{- if eq (int .Values.replicas) 1 }}
  {{- $config := .Values.config }}
  {{- range $key, $default := dict "default.replication.factor" 3 "min.insync.replicas" 2 }}
    {{- if eq (int (get $config $key)) $default }}{{ $_ := set $config $key 1 }}{{ end }}
  {{- end }}
  {{- range list "offsets.topic.replication.factor" "transaction.state.log.replication.factor" "transaction.state.log.min.isr" "share.coordinator.state.topic.replication.factor" "share.coordinator.state.topic.min.isr" }}
    {{- if not (hasKey $config .) }}{{ $_ := set $config . 1 }}{{ end }}
  {{- end }}
{{- end }}
{{- end }}

{{/* Unlike toString, toJson prints a large number without an exponent. */}}
{{- define "ottla.imageTag" -}}
{{- $tag := .Values.image.tag -}}
{{ ternary $tag (toJson $tag) (kindIs "string" $tag) | default .Chart.AppVersion }}
{{- end }}

{{- define "ottla.domain" -}}
{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{- define "ottla.host" -}}
{{ include "ottla.name" . }}.{{ include "ottla.domain" . }}
{{- end }}

{{- define "ottla.nodesDomain" -}}
{{ include "ottla.name" . }}-nodes.{{ include "ottla.domain" . }}
{{- end }}

{{/* The internal listeners of the first three brokers, which resolve even if no Pod is ready. */}}
{{- define "ottla.internalBootstrap" -}}
{{ range $id := until (include "ottla.voters" . | int) }}{{ if $id }},{{ end }}{{ include "ottla.name" $ }}-{{ $id }}.{{ include "ottla.nodesDomain" $ }}:9091{{ end }}
{{- end }}

{{- define "ottla.scheme" -}}
{{ ternary "https" "http" .Values.security.enabled }}
{{- end }}

{{/* 16 bytes in Base64. It uses neither randomness nor `lookup`, so every rendering has the same ID. */}}
{{- define "ottla.clusterId" -}}
{{ .Values.clusterId | default (printf "%s/%s" .Release.Namespace .Release.Name | sha256sum | trunc 21 | printf "%sA") }}
{{- end }}

{{/* (root, component) */}}
{{- define "ottla.selector" -}}
app.kubernetes.io/name: ottla
app.kubernetes.io/instance: {{ (first .).Release.Name | quote }}
app.kubernetes.io/component: {{ index . 1 }}
{{- end }}

{{/* (root, component, suffix of the name). It ends with the labels, so that callers can add more. */}}
{{- define "ottla.metadata" -}}
{{- $ := first . -}}
name: {{ include "ottla.name" $ }}{{ last . }}
namespace: {{ $.Release.Namespace | quote }}
labels:
  {{- include "ottla.selector" . | nindent 2 }}
  app.kubernetes.io/version: {{ $.Chart.AppVersion | quote }}
  app.kubernetes.io/managed-by: {{ $.Release.Service }}
{{- end }}

{{/* (root, component, pod values, annotations) */}}
{{- define "ottla.podMetadata" -}}
{{- $pod := index . 2 -}}
labels: {{- merge (include "ottla.selector" . | fromYaml) (default dict $pod.labels) | toYaml | nindent 2 }}
annotations: {{- merge dict (last .) (default dict $pod.annotations) | toYaml | nindent 2 }}
{{- end }}

{{/* Mounts annotations as files. A ConfigMap would also change the files of Pods that an update has not reached. */}}
{{- define "ottla.configVolume" -}}
name: config
downwardAPI:
  items:
    {{- range $name, $_ := . }}
    - {path: {{ $name }}, fieldRef: {fieldPath: "metadata.annotations['{{ $name }}']"}}
    {{- end }}
{{- end }}

{{/* The values that an upgrade cannot change. */}}
{{- define "ottla.fixedValues" -}}
clusterId={{ include "ottla.clusterId" . }} security.enabled={{ .Values.security.enabled }}
{{- range $key, $value := pick .Values.storage "className" "size" }} storage.{{ $key }}={{ $value }}{{ end }}
{{- range $name, $volume := .Values.storage.additionalVolumes }}
  {{- printf " storage.additionalVolumes.%s=%s/%s" $name $volume.size (default "" $volume.className) }}
{{- end }}
{{- if (.Values.controllers).enabled }}
  {{- printf " controllers.enabled=true controllers.replicas=%d" (int .Values.controllers.replicas) }}
  {{- range $key, $value := .Values.controllers.storage }} controllers.storage.{{ $key }}={{ $value }}{{ end }}
{{- end }}
{{- if eq (int .Values.replicas) 1 }} replicas=1{{ end }}
{{- end }}

{{/* (root, pod values). Service links are off because Ottla would read variables such as OTTLA_PORT as properties. */}}
{{- define "ottla.podSpec" -}}
{{- $ := first . -}}
enableServiceLinks: false
automountServiceAccountToken: false
securityContext: {{- toYaml $.Values.podSecurityContext | nindent 2 }}
{{- with $.Values.image.pullSecrets }}
imagePullSecrets:
  {{- range . }}
  - name: {{ quote . }}
  {{- end }}
{{- end }}
{{- range $key, $value := pick (last .) "affinity" "nodeSelector" "tolerations" "priorityClassName" }}
{{- if $value }}
{{ $key }}: {{ toJson $value }}
{{- end }}
{{- end }}
{{- end }}

{{/* (root, component, pod values). The Pod's affinity as JSON, with the rule of antiAffinity. */}}
{{- define "ottla.affinity" -}}
{{- $affinity := deepCopy (default dict (last .).affinity) -}}
{{- if (first .).Values.antiAffinity -}}
  {{- $rules := default dict $affinity.podAntiAffinity -}}
  {{- $key := "requiredDuringSchedulingIgnoredDuringExecution" -}}
  {{- $selector := dict "matchLabels" (include "ottla.selector" . | fromYaml) -}}
  {{- $rule := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" $selector -}}
  {{- $_ := set $affinity "podAntiAffinity" (set $rules $key (append (default list (get $rules $key)) $rule)) -}}
{{- end -}}
{{ toJson $affinity }}
{{- end }}

{{/* (name, storage values). An element of volumeClaimTemplates. */}}
{{- define "ottla.claim" -}}
- apiVersion: v1
  kind: PersistentVolumeClaim
  metadata: {name: {{ first . }}}
  spec:
    accessModes: [ReadWriteOnce]
    {{- with (last .).className }}
    storageClassName: {{ quote . }}
    {{- end }}
    resources:
      requests: {storage: {{ (last .).size }}}
{{- end }}

{{/* (root, name, scripts in files/). Scripts are inline, because a hook runs before ConfigMaps are updated. */}}
{{- define "ottla.container" -}}
{{- $ := first . -}}
name: {{ index . 1 }}
image: "{{ $.Values.image.repository }}:{{ include "ottla.imageTag" $ }}"
imagePullPolicy: {{ $.Values.image.pullPolicy }}
terminationMessagePolicy: FallbackToLogsOnError
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
command:
  - bash
  - -c
  - |
    {{- range prepend (last .) "common" }}
    {{- $.Files.Get (printf "files/%s.sh" .) | trim | nindent 4 }}
    {{- end }}
{{- end }}

{{/* (root, liveness path, readiness path, readiness delay) */}}
{{- define "ottla.probes" -}}
{{- $scheme := include "ottla.scheme" (first .) | upper -}}
startupProbe:
  httpGet: {port: http, scheme: {{ $scheme }}, path: {{ index . 1 }}}
  periodSeconds: 2
  timeoutSeconds: 5
  failureThreshold: 150
livenessProbe:
  httpGet: {port: http, scheme: {{ $scheme }}, path: {{ index . 1 }}}
  timeoutSeconds: 5
  failureThreshold: 6
readinessProbe:
  httpGet: {port: http, scheme: {{ $scheme }}, path: {{ index . 2 }}}
  initialDelaySeconds: {{ int (last .) }}
  periodSeconds: 2
  timeoutSeconds: 5
{{- end }}

{{/* (the chart's properties as YAML, the component's values). Null reserves a property without writing it. */}}
{{- define "ottla.properties" -}}
{{- $own := fromYaml (first .) }}
{{- $values := last . }}
{{- range $key, $_ := $own }}
  {{- $conflict := printf "the chart sets the property %s: remove" $key }}
  {{- if hasKey $values.config $key }}{{ fail (print $conflict " it from config") }}{{ end }}
  {{- $suffix := $key | trimPrefix "ottla." | trimPrefix "ksql." | replace "." "_" }}
  {{- range $values.pod.env }}
    {{- if regexMatch (printf "^(KAFKA|OTTLA|CONNECT|KSQL)_(CFG_)?(OTTLA_|KSQL_)?(?i:%s)$" $suffix) .name }}
      {{- fail (printf "%s %s from pod.env" $conflict .name) }}
    {{- end }}
  {{- end }}
{{- end }}
{{- range list $own $values.config }}
  {{- range $key, $value := . }}
    {{- if kindIs "string" $value }}
      {{- printf "%s=%s\n" $key ($value | replace "\\" "\\\\" | replace "\n" "\\n" | replace "\r" "\\r") }}
    {{- else if not (kindIs "invalid" $value) }}
      {{- /* Helm reads numbers as floats. Unlike toString, toJson prints large ones without an exponent. */}}
      {{- if gt (float64 $value) 9e15 }}{{ fail (printf "quote the value of %s: Helm would round it" $key) }}{{ end }}
      {{- printf "%s=%s\n" $key (toJson $value) }}
    {{- end }}
  {{- end }}
{{- end }}
{{- end }}
