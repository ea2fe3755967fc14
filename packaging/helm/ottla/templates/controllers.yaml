{{- if (.Values.controllers).enabled }}
{{- $metadata := include "ottla.metadata" (list . "controller" "-controller") }}
{{- $selector := include "ottla.selector" (list . "controller") }}
# Controllers have no partitions, so one of them can restart at the same time as a broker.
apiVersion: apps/v1
kind: StatefulSet
metadata: {{- $metadata | nindent 2 }}
spec:
  replicas: {{ int .Values.controllers.replicas }}
  serviceName: {{ include "ottla.name" . }}-controller
  # No controller is ready before a majority runs. Updates still restart one Pod at a time.
  podManagementPolicy: Parallel
  updateStrategy:
    type: {{ .Values.updateStrategy }}
    {{- if eq .Values.updateStrategy "RollingUpdate" }}
    rollingUpdate: {partition: 0}
    {{- end }}
  selector:
    matchLabels: {{- $selector | nindent 6 }}
  template: {{- include "ottla.controllerPod" . | nindent 4 }}
  volumeClaimTemplates: {{- include "ottla.claim" (list "data" .Values.controllers.storage) | nindent 4 }}
---
apiVersion: v1
kind: Service
metadata: {{- $metadata | nindent 2 }}
spec:
  clusterIP: None
  # A controller votes before it is ready.
  publishNotReadyAddresses: true
  selector: {{- $selector | nindent 4 }}
  ports:
    - {name: tcp-controller, port: 9093}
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
  annotations: {{ toJson .Values.controllers.pod.serviceAccountAnnotations }}
{{- end }}
