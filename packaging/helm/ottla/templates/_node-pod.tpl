{{/* The Pod template of the nodes. From three nodes on, it must not depend on `replicas`, or scaling would restart all nodes. */}}
{{- define "ottla.nodePod" -}}
{{- include "ottla.applySingleNodeDefaults" . -}}
{{- $name := include "ottla.name" . -}}
{{- $selector := include "ottla.selector" (list . "node") -}}
{{- $properties := include "ottla.properties" (list (include "ottla.properties.node" (list . "node")) .Values) -}}
{{- $files := dict "server.properties" $properties -}}
{{- $affinity := include "ottla.affinity" (list . "node" .Values.pod) | fromJson -}}
{{- $hasControllers := (.Values.controllers).enabled -}}
{{- $guards := list "guard-voters" -}}
{{- if or $hasControllers .Values.storage.additionalVolumes }}
  {{- $guards = list "guard-quorum" "guard-volumes" }}
{{- end -}}
{{- $scripts := concat (list "node" "guard-security") $guards (list "server") -}}
metadata: {{- include "ottla.podMetadata" (list . "node" .Values.pod $files) | nindent 2 }}
spec:
  {{- include "ottla.podSpec" (list . (set (deepCopy .Values.pod) "affinity" $affinity)) | nindent 2 }}
  serviceAccountName: {{ $name }}
  terminationGracePeriodSeconds: {{ int .Values.terminationGracePeriodSeconds }}
  {{- if .Values.rack.enabled }}
  topologySpreadConstraints:
    {{- if and .Values.rack.spreadVoters (not $hasControllers) }}
    # An even spread of all brokers could still put two voters into one zone.
    - topologyKey: {{ .Values.rack.nodeLabel }}
      maxSkew: 1
      minDomains: 3
      whenUnsatisfiable: DoNotSchedule
      labelSelector:
        matchExpressions:
          - {key: statefulset.kubernetes.io/pod-name, operator: In, values: [{{ $name }}-0, {{ $name }}-1, {{ $name }}-2]}
    {{- end }}
    - topologyKey: {{ .Values.rack.nodeLabel }}
      maxSkew: 1
      whenUnsatisfiable: ScheduleAnyway
      labelSelector:
        matchLabels: {{- $selector | nindent 10 }}
  initContainers:
    - {{- include "ottla.container" (list . "rack" (list "rack")) | nindent 6 }}
      resources: {{ toJson .Values.pod.resources }}
      env:
        - {name: NODE_NAME, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}
        - {name: NODE_LABEL, value: {{ quote .Values.rack.nodeLabel }}}
      volumeMounts:
        - {name: tmp, mountPath: /tmp}
        - {name: service-account, mountPath: /mnt/service-account, readOnly: true}
  {{- end }}
  containers:
    - {{- include "ottla.container" (list . "node" $scripts) | nindent 6 }}
      {{- include "ottla.probes" (list . "/livez" "/readyz/caught-up" .Values.readinessDelaySeconds) | nindent 6 }}
      resources: {{ toJson .Values.pod.resources }}
      ports:
        - {name: internal, containerPort: 9091}
        - {name: client, containerPort: 9092}
        {{- if not $hasControllers }}
        - {name: controller, containerPort: 9093}
        {{- end }}
        - {name: http, containerPort: 8080}
        {{- if .Values.schemaRegistry.enabled }}
        - {name: registry, containerPort: 8081}
        {{- end }}
        {{- if .Values.external.enabled }}
        - {name: external, containerPort: 9094}
        {{- end }}
      env:
        - {name: POD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
        - {name: NODES_DOMAIN, value: {{ include "ottla.nodesDomain" . }}}
        - {name: BOOTSTRAP, value: {{ include "ottla.internalBootstrap" . | quote }}}
        {{- if $hasControllers }}
        - {name: VOTERS, value: "0"}
        - {name: CONTROLLER_REPLICAS, value: {{ quote .Values.controllers.replicas }}}
        {{- else }}
        - {name: VOTERS, value: {{ include "ottla.voters" . | quote }}}
        {{- end }}
        - {name: CLUSTER_ID, value: {{ include "ottla.clusterId" . | quote }}}
        {{- if .Values.external.enabled }}
        {{- with .Values.external.host }}
        - {name: EXTERNAL_HOST, value: {{ quote . }}}
        {{- else }}
        - {name: EXTERNAL_HOST, valueFrom: {fieldRef: {fieldPath: status.hostIP}}}
        {{- end }}
        {{- if eq .Values.external.type "NodePort" }}
        - {name: BOOTSTRAP_NODE_PORT, value: {{ quote .Values.external.nodePort }}}
        {{- end }}
        {{- end }}
        {{- range .Values.pod.env }}
        - {{ toJson . }}
        {{- end }}
      volumeMounts:
        - {name: data, mountPath: /var/lib/ottla}
        {{- range $volume, $_ := .Values.storage.additionalVolumes }}
        - {name: log-{{ $volume }}, mountPath: /mnt/volumes/{{ $volume }}}
        {{- end }}
        - {name: tmp, mountPath: /tmp}
        - {name: config, mountPath: /mnt/config, readOnly: true}
        {{- if .Values.security.enabled }}
        - {name: tls, mountPath: /mnt/tls, readOnly: true}
        {{- end }}
        {{- range .Values.pod.volumeMounts }}
        - {{ toJson . }}
        {{- end }}
  volumes:
    - {name: tmp, emptyDir: {medium: Memory}}
    - {{- include "ottla.configVolume" $files | nindent 6 }}
    {{- if .Values.security.enabled }}
    - {name: tls, secret: {secretName: {{ quote .Values.security.tlsSecret }}}}
    {{- end }}
    {{- if .Values.rack.enabled }}
    - name: service-account
      projected:
        sources:
          - serviceAccountToken: {path: token, expirationSeconds: 600}
          - configMap: {name: kube-root-ca.crt}
    {{- end }}
    {{- range .Values.pod.volumes }}
    - {{ toJson . }}
    {{- end }}
{{- end }}
