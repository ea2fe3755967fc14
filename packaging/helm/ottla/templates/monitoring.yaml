{{- $monitoring := .Values.monitoring }}
{{- $cluster := printf "%s/%s" .Release.Namespace (include "ottla.name" .) }}
{{- $enabled := dict "node" true "connect" .Values.connect.enabled "sql" .Values.sql.enabled }}
{{- $_ := set $enabled "controller" (.Values.controllers).enabled }}
{{- range $component, $suffix := dict "node" "" "controller" "-controller" "connect" "-connect" "sql" "-sql" }}
{{- if and $monitoring.podMonitor (get $enabled $component) }}
---
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  {{- include "ottla.metadata" (list $ $component $suffix) | nindent 2 }}
  {{- with $monitoring.labels }}{{ toYaml . | nindent 4 }}{{ end }}
spec:
  selector:
    matchLabels: {{- include "ottla.selector" (list $ $component) | nindent 6 }}
  podMetricsEndpoints:
    - port: http
      scheme: {{ include "ottla.scheme" $ }}
      relabelings:
        - {action: replace, targetLabel: ottla_cluster, replacement: {{ $cluster }}}
        - {action: replace, targetLabel: instance, sourceLabels: [__meta_kubernetes_pod_name]}
      {{- if $.Values.security.enabled }}
      tlsConfig:
        {{- /* Controllers have the certificate of the brokers. */}}
        serverName: {{ include "ottla.name" $ }}{{ trimSuffix "-controller" $suffix }}.{{ include "ottla.domain" $ }}
        ca:
          secret: {name: {{ quote $.Values.security.tlsSecret }}, key: ca.crt}
      basicAuth:
        username: {name: {{ quote $monitoring.loginSecret }}, key: username}
        password: {name: {{ quote $monitoring.loginSecret }}, key: password}
      {{- end }}
{{- end }}
{{- end }}

{{- if $monitoring.alerts }}
{{- /* The rules aggregate over all nodes, so each metric is restricted to this cluster. */}}
{{- $alerts := .Files.Get "files/alerts.yml" | fromYaml }}
{{- $restricted := printf "${0}{ottla_cluster=%q}" $cluster }}
{{- range $alerts.groups }}
  {{- range .rules }}
    {{- $_ := set . "expr" (regexReplaceAll `\b(up|(kafka|ottla|process)_\w+)\b` .expr $restricted | replace "}{" ", ") }}
    {{- $_ := set .labels "ottla_cluster" $cluster }}
  {{- end }}
{{- end }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  {{- include "ottla.metadata" (list . "node" "") | nindent 2 }}
  {{- with $monitoring.labels }}{{ toYaml . | nindent 4 }}{{ end }}
spec: {{- toYaml $alerts | nindent 2 }}
{{- end }}

{{- if $monitoring.dashboard }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "ottla.metadata" (list . "node" "-dashboard") | nindent 2 }}
    grafana_dashboard: "1"
data:
  ottla.json: {{ .Files.Get "files/dashboard.json" | toJson }}
{{- end }}
