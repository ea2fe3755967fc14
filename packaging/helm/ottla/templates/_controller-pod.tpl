{{/* The Pod template of the dedicated controllers. It must not depend on the number or the volumes of the brokers. */}}
{{- define "ottla.controllerPod" -}}
{{- $pod := .Values.controllers.pod -}}
{{- /* Controllers apply many of the brokers' properties, such as the defaults for new topics. */ -}}
{{- $config := deepCopy .Values.config -}}
{{- range $key, $value := .Values.controllers.config }}{{ $_ := set $config $key $value }}{{ end -}}
{{- $own := include "ottla.properties.node" (list . "controller") -}}
{{- $files := dict "server.properties" (include "ottla.properties" (list $own (dict "config" $config "pod" $pod))) -}}
{{- if .Values.security.enabled }}{{ $_ := set $files "login.conf" (include "ottla.loginConfig" .) }}{{ end -}}
{{- $affinity := include "ottla.affinity" (list . "controller" $pod) | fromJson -}}
{{- $scripts := list "controller" "guard-security" "guard-quorum" "server" -}}
metadata: {{- include "ottla.podMetadata" (list . "controller" $pod $files) | nindent 2 }}
spec:
  {{- include "ottla.podSpec" (list . (set (deepCopy $pod) "affinity" $affinity)) | nindent 2 }}
  serviceAccountName: {{ include "ottla.name" . }}-controller
  terminationGracePeriodSeconds: {{ int .Values.terminationGracePeriodSeconds }}
  {{- if .Values.rack.enabled }}
  topologySpreadConstraints:
    - topologyKey: {{ .Values.rack.nodeLabel }}
      maxSkew: 1
      {{- if .Values.rack.spreadVoters }}
      minDomains: 3
      {{- end }}
      whenUnsatisfiable: {{ ternary "DoNotSchedule" "ScheduleAnyway" .Values.rack.spreadVoters }}
      labelSelector:
        matchLabels: {{- include "ottla.selector" (list . "controller") | nindent 10 }}
  {{- end }}
  containers:
    - {{- include "ottla.container" (list . "controller" $scripts) | nindent 6 }}
      {{- include "ottla.probes" (list . "/livez" "/readyz/caught-up" .Values.readinessDelaySeconds) | nindent 6 }}
      resources: {{ toJson $pod.resources }}
      ports:
        - {name: controller, containerPort: 9093}
        - {name: http, containerPort: 8080}
      env:
        - {name: POD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
        - {name: NODES_DOMAIN, value: {{ include "ottla.controllersDomain" . }}}
        - {name: BOOTSTRAP, value: {{ include "ottla.internalBootstrap" . | quote }}}
        - {name: FIRST_ID, value: {{ include "ottla.firstControllerId" . | quote }}}
        - {name: CONTROLLER_REPLICAS, value: {{ quote .Values.controllers.replicas }}}
        - {name: CLUSTER_ID, value: {{ include "ottla.clusterId" . | quote }}}
        {{- range $pod.env }}
        - {{ toJson . }}
        {{- end }}
      volumeMounts:
        - {name: data, mountPath: /var/lib/ottla}
        - {name: tmp, mountPath: /tmp}
        - {name: config, mountPath: /mnt/config, readOnly: true}
        {{- if .Values.security.enabled }}
        - {name: tls, mountPath: /mnt/tls, readOnly: true}
        - {name: logins, mountPath: /mnt/logins, readOnly: true}
        {{- end }}
        {{- range $pod.volumeMounts }}
        - {{ toJson . }}
        {{- end }}
  volumes:
    - {name: tmp, emptyDir: {medium: Memory}}
    - {{- include "ottla.configVolume" $files | nindent 6 }}
    {{- if .Values.security.enabled }}
    - {name: tls, secret: {secretName: {{ quote .Values.security.tlsSecret }}}}
    - {name: logins, secret: {secretName: {{ quote .Values.controllers.loginsSecret }}}}
    {{- end }}
    {{- range $pod.volumes }}
    - {{ toJson . }}
    {{- end }}
{{- end }}
