{{- $selector := include "ottla.selector" (list . "node") }}
apiVersion: v1
kind: Service
metadata: {{- include "ottla.metadata" (list . "node" "") | nindent 2 }}
spec:
  selector: {{- $selector | nindent 4 }}
  ports:
    - {name: tcp-client, port: 9092}
    {{- if .Values.schemaRegistry.enabled }}
    - {name: {{ include "ottla.scheme" . }}-registry, port: 8081}
    {{- end }}
---
apiVersion: v1
kind: Service
metadata: {{- include "ottla.metadata" (list . "node" "-nodes") | nindent 2 }}
spec:
  clusterIP: None
  # A node votes, replicates and can lead partitions before it is ready.
  publishNotReadyAddresses: true
  selector: {{- $selector | nindent 4 }}
  ports:
    - {name: tcp-internal, port: 9091}
    - {name: tcp-client, port: 9092}
    {{- if not (.Values.controllers).enabled }}
    - {name: tcp-controller, port: 9093}
    {{- end }}
{{- $external := .Values.external }}
{{- if $external.enabled }}
{{- range $index, $id := prepend (until (int .Values.replicas) | toStrings) "bootstrap" }}
---
apiVersion: v1
kind: Service
metadata:
  {{- include "ottla.metadata" (list $ "node" (print "-external-" $id)) | nindent 2 }}
  annotations: {{ toJson $external.annotations | replace "{id}" $id }}
spec:
  type: {{ $external.type }}
  {{- with $external.loadBalancerSourceRanges }}
  loadBalancerSourceRanges: {{ toJson . }}
  {{- end }}
  selector:
    {{- $selector | nindent 4 }}
  {{- if ne $id "bootstrap" }}
    statefulset.kubernetes.io/pod-name: {{ include "ottla.name" $ }}-{{ $id }}
  publishNotReadyAddresses: true
  {{- end }}
  ports:
    - name: tcp-external
      port: 9094
      {{- if eq $external.type "NodePort" }}
      nodePort: {{ add $external.nodePort $index }}
      {{- end }}
{{- end }}
{{- end }}
