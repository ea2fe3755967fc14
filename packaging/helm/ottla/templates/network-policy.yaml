{{- $values := default dict .Values.networkPolicy }}
{{- if dig "enabled" true $values }}
{{- $release := omit (include "ottla.selector" (list . "node") | fromYaml) "app.kubernetes.io/component" }}
{{- $policies := (lookup "networking.k8s.io/v1" "NetworkPolicy" .Release.Namespace "").items }}
{{- if not $values.clients }}{{ include "ottla.validatePolicies" (list . $policies) }}{{ end }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {{- include "ottla.metadata" (list . "node" "-nodes") | nindent 2 }}
spec:
  podSelector:
    matchLabels: {{ toJson $release }}
    matchExpressions:
      - {key: app.kubernetes.io/component, operator: In, values: [node, controller]}
  policyTypes: [Ingress]
  ingress:
    # The controller listener and the internal listener.
    - ports: [{port: 9091}, {port: 9093}]
      from:
        - podSelector:
            matchLabels: {{ toJson $release }}
            matchExpressions:
              - {key: app.kubernetes.io/component, operator: In, values: [node, controller, setup, check]}
    # All other ports. Those of the chart are listed too, because some network plugins ignore endPort.
    - ports: [{port: 8080}, {port: 8081}, {port: 9092}, {port: 9094}, {port: 1, endPort: 9090}, {port: 9095, endPort: 65535}]
      {{- with $values.clients }}
      from: {{ toJson . }}
      {{- end }}
{{- end }}
