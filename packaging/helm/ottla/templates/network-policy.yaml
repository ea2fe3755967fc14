{{- $values := default dict .Values.networkPolicy }}
{{- if dig "enabled" true $values }}
{{- $release := omit (include "ottla.selector" (list . "node") | fromYaml) "app.kubernetes.io/component" }}
{{- if not $values.clients }}
  {{- /* Policies add up, so this one could undo a default denial. Without a cluster, the lookup returns nothing. */}}
  {{- $policies := lookup "networking.k8s.io/v1" "NetworkPolicy" .Release.Namespace "" }}
  {{- if not $policies }}
    {{- fail "the chart cannot check the other NetworkPolicies of the namespace: set networkPolicy.clients to a list of peers or to any, or set networkPolicy.enabled=false" }}
  {{- end }}
  {{- include "ottla.validatePolicies" (list . $policies.items) }}
{{- end }}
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
      {{- if and $values.clients (kindIs "slice" $values.clients) }}
      from: {{ toJson $values.clients }}
      {{- end }}
{{- end }}
