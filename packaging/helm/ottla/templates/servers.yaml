{{- /* Connect and SQL. Both store their durable state in topics. */}}
{{- $security := .Values.security }}
{{- range $component, $server := pick .Values "connect" "sql" }}
{{- if $server.enabled }}
{{- $name := printf "%s-%s" (include "ottla.name" $) $component }}
{{- $port := get (dict "connect" 8083 "sql" 8088) $component }}
{{- /* SQL's /healthcheck returns 200 even if the server cannot authenticate with a broker. */}}
{{- $readiness := get (dict "connect" "/health" "sql" "/v1/metadata/id") $component }}
{{- $metadata := include "ottla.metadata" (list $ $component (print "-" $component)) }}
{{- $selector := include "ottla.selector" (list $ $component) }}
{{- $config := include "ottla.properties" (list (include (print "ottla.properties." $component) $) $server) }}
{{- $files := dict "server.properties" $config }}
{{- if $security.enabled }}
  {{- $_ := set $files "login.conf" (include "ottla.loginConfig" $) }}
{{- end }}
---
apiVersion: apps/v1
kind: Deployment
metadata: {{- $metadata | nindent 2 }}
spec:
  replicas: {{ int $server.replicas }}
  selector:
    matchLabels: {{- $selector | nindent 6 }}
  template:
    metadata: {{- include "ottla.podMetadata" (list $ $component $server.pod $files) | nindent 6 }}
    spec:
      {{- include "ottla.podSpec" (list $ $server.pod) | nindent 6 }}
      serviceAccountName: {{ $name }}
      containers:
        - {{- include "ottla.container" (list $ $component (list $component)) | nindent 10 }}
          {{- include "ottla.probes" (list $ "/healthz" $readiness 0) | nindent 10 }}
          resources: {{ toJson $server.pod.resources }}
          ports:
            - {name: http, containerPort: {{ $port }}}
          env:
            - {name: POD_IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}
            {{- if and $security.enabled (eq $component "sql") }}
            - {name: PODS_DOMAIN, value: {{ $.Release.Namespace }}.pod.{{ $.Values.clusterDomain }}}
            {{- if $.Values.schemaRegistry.enabled }}
            - {name: REGISTRY_USER, value: {{ quote $server.user }}}
            {{- end }}
            {{- end }}
            {{- range $server.pod.env }}
            - {{ toJson . }}
            {{- end }}
          volumeMounts:
            - {name: data, mountPath: /var/lib/ottla}
            - {name: tmp, mountPath: /tmp}
            - {name: config, mountPath: /mnt/config, readOnly: true}
            {{- if $security.enabled }}
            {{- range list "tls" "ca" "user" "logins" }}
            - {name: {{ . }}, mountPath: /mnt/{{ . }}, readOnly: true}
            {{- end }}
            {{- end }}
            {{- range $server.pod.volumeMounts }}
            - {{ toJson . }}
            {{- end }}
      volumes:
        - {name: data, emptyDir: {}}
        - {name: tmp, emptyDir: {medium: Memory}}
        - {{- include "ottla.configVolume" $files | nindent 10 }}
        {{- if $security.enabled }}
        - {name: tls, secret: {secretName: {{ quote $server.tlsSecret }}}}
        - {name: logins, secret: {secretName: {{ quote $server.loginsSecret }}}}
        - name: ca
          secret: {secretName: {{ quote $security.tlsSecret }}, items: [{key: ca.crt, path: ca.crt}]}
        - name: user
          secret: {secretName: {{ quote $security.usersSecret }}, items: [{key: {{ quote $server.user }}, path: password}]}
        {{- end }}
        {{- range $server.pod.volumes }}
        - {{ toJson . }}
        {{- end }}
---
apiVersion: v1
kind: Service
metadata: {{- $metadata | nindent 2 }}
spec:
  selector: {{- $selector | nindent 4 }}
  ports:
    - {name: {{ include "ottla.scheme" $ }}, port: {{ $port }}}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  {{- $metadata | nindent 2 }}
  annotations: {{ toJson $server.pod.serviceAccountAnnotations }}
{{- end }}
{{- end }}
