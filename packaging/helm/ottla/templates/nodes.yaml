{{- $metadata := include "ottla.metadata" (list . "node" "") }}
{{- $selector := include "ottla.selector" (list . "node") }}
{{- if not (.Values.controllers).enabled }}
# Voters and other brokers share one StatefulSet, because two would roll at the same time.
{{- end }}
apiVersion: apps/v1
kind: StatefulSet
metadata: {{- $metadata | nindent 2 }}
spec:
  replicas: {{ int .Values.replicas }}
  serviceName: {{ include "ottla.name" . }}-nodes
  # No node is ready before a majority of the voters runs. Updates still restart one Pod at a time.
  podManagementPolicy: Parallel
  updateStrategy:
    type: {{ .Values.updateStrategy }}
    {{- if eq .Values.updateStrategy "RollingUpdate" }}
    rollingUpdate: {partition: 0}
    {{- end }}
  selector:
    matchLabels: {{- $selector | nindent 6 }}
  template: {{- include "ottla.nodePod" . | nindent 4 }}
  volumeClaimTemplates:
    {{- include "ottla.claim" (list "data" .Values.storage) | nindent 4 }}
    {{- range $name, $volume := .Values.storage.additionalVolumes }}
    {{- include "ottla.claim" (list (print "log-" $name) $volume) | nindent 4 }}
    {{- end }}
---
apiVersion: v1
kind: ConfigMap
metadata: {{- $metadata | nindent 2 }}
data:
  # The check before the next upgrade compares these with the new values.
  fixed-values: {{ include "ottla.fixedValues" . | quote }}
  pod-checksum: {{ include "ottla.nodePod" . | sha256sum | quote }}
  {{- if (.Values.controllers).enabled }}
  controller-checksum: {{ include "ottla.controllerPod" . | sha256sum | quote }}
  {{- end }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {{- $metadata | nindent 2 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- $selector | nindent 6 }}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  {{- $metadata | nindent 2 }}
  annotations: {{ toJson .Values.pod.serviceAccountAnnotations }}
{{- if .Values.rack.enabled }}
{{- $role := printf "%s:%s:rack" .Release.Namespace (include "ottla.name" .) | quote }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: {{ $role }}}
rules:
  - {apiGroups: [""], resources: [nodes], verbs: [get]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: {{ $role }}}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: {{ $role }}}
subjects:
  - {kind: ServiceAccount, name: {{ include "ottla.name" . }}, namespace: {{ quote .Release.Namespace }}}
{{- end }}
