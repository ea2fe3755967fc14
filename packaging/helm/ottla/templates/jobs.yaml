{{- /* (root, component). It ends with the container's environment, so that callers can add variables. */}}
{{- define "ottla.jobPod" -}}
{{- $ := first . -}}
{{- /* Argo CD runs the check before it creates the Secrets of a first installation. */ -}}
{{- $optional := eq (last .) "check" -}}
{{- $applies := and (eq (last .) "setup") $.Values.apply -}}
{{- $secrets := dict -}}
{{- if $.Values.security.enabled }}
  {{- $_ := set $secrets "tls" $.Values.security.tlsSecret }}
  {{- if eq (last .) "setup" }}{{ $_ := set $secrets "users" $.Values.security.usersSecret }}{{ end }}
{{- end -}}
{{- /* Rules that separate the brokers could leave no Kubernetes node for a Job. */ -}}
{{- $affinity := pick (default dict $.Values.pod.affinity) "nodeAffinity" -}}
{{- $hasControllers := ($.Values.controllers).enabled -}}
{{- $scripts := list "admin" -}}
{{- if eq (last .) "check" }}
  {{- if or $hasControllers $.Values.storage.additionalVolumes }}
    {{- $scripts = append $scripts "check-additions" }}
  {{- end }}
  {{- if $hasControllers }}{{ $scripts = append $scripts "check-controllers" }}{{ end }}
{{- end -}}
{{- $container := include "ottla.container" (list $ (last .) (append $scripts (last .))) -}}
{{- if $hasControllers }}
  {{- /* setup.sh otherwise looks for the controllers on the hosts of the first brokers. */}}
  {{- $container = replace "${BOOTSTRAP//:9091/:9093}" "$CONTROLLERS" $container }}
{{- end -}}
metadata: {{- include "ottla.podMetadata" (list $ (last .) $.Values.pod dict) | nindent 2 }}
spec:
  {{- include "ottla.podSpec" (list $ (set (deepCopy $.Values.pod) "affinity" $affinity)) | nindent 2 }}
  restartPolicy: Never
  # Bash handles SIGTERM only between commands, and the Job of a previous revision must not keep running.
  terminationGracePeriodSeconds: 1
  volumes:
    - {name: tmp, emptyDir: {medium: Memory}}
    {{- if $applies }}
    - {name: apply, configMap: {name: {{ include "ottla.name" $ }}-apply}}
    {{- end }}
    {{- range $name, $secret := $secrets }}
    - {name: {{ $name }}, secret: {secretName: {{ quote $secret }}{{ if $optional }}, optional: true{{ end }}}}
    {{- end }}
  containers:
    - {{- $container | nindent 6 }}
      resources:
        requests: {cpu: 50m, memory: 64Mi}
        limits: {cpu: "1", memory: 512Mi}
      volumeMounts:
        - {name: tmp, mountPath: /tmp}
        {{- if $applies }}
        - {name: apply, mountPath: /mnt/apply, readOnly: true}
        {{- end }}
        {{- range $name, $_ := $secrets }}
        - {name: {{ $name }}, mountPath: /mnt/{{ $name }}, readOnly: true}
        {{- end }}
      env:
        - {name: BOOTSTRAP, value: {{ include "ottla.internalBootstrap" $ | quote }}}
        - {name: REPLICAS, value: {{ quote $.Values.replicas }}}
{{- end }}

{{- /* A Job is immutable, so each revision needs a new name. Under `helm template`, the revision is always 1. */}}
{{- $pod := include "ottla.jobPod" (list . "setup") }}
{{- /* Unused features do not count, so that the values of 0.4 keep their name. */}}
{{- $values := omit .Values "controllers" "networkPolicy" }}
{{- if (.Values.controllers).enabled }}{{ $_ := set $values "controllers" .Values.controllers }}{{ end }}
{{- if not .Values.storage.additionalVolumes }}
  {{- $_ := set $values "storage" (omit .Values.storage "additionalVolumes") }}
{{- end }}
{{- $revision := list .Release.Revision .Chart.Version $values $pod | toJson | sha256sum | trunc 8 }}
apiVersion: batch/v1
kind: Job
metadata: {{- include "ottla.metadata" (list . "setup" (print "-setup-" $revision)) | nindent 2 }}
spec:
  activeDeadlineSeconds: 3600
  template:
    {{- $pod | nindent 4 }}
            - {name: SCHEMA_REGISTRY, value: {{ quote .Values.schemaRegistry.enabled }}}
            {{- if (.Values.controllers).enabled }}
            - {name: CONTROLLERS, value: {{ regexReplaceAll `\d+@` (include "ottla.quorum" .) "" | quote }}}
            {{- end }}
            {{- if and .Values.security.enabled .Values.connect.enabled }}
            - {name: WORKER_USER, value: {{ quote .Values.connect.user }}}
            - {name: WORKER_GROUP, value: {{ include "ottla.connectGroup" . }}}
            {{- end }}
            {{- if and .Values.security.enabled .Values.sql.enabled }}
            - {name: SQL_USER, value: {{ quote .Values.sql.user }}}
            - {name: SQL_SERVICE, value: {{ include "ottla.sqlService" . }}}
            {{- end }}
            {{- if and .Values.security.enabled .Values.monitoring.loginSecret }}
            - name: MONITORING_USER
              valueFrom:
                secretKeyRef: {name: {{ quote .Values.monitoring.loginSecret }}, key: username, optional: true}
            {{- end }}
{{- if .Values.apply }}
---
apiVersion: v1
kind: ConfigMap
metadata: {{- include "ottla.metadata" (list . "setup" "-apply") | nindent 2 }}
data:
  resources.yaml: {{ dict "apiVersion" "v1" "kind" "List" "items" .Values.apply | toYaml | quote }}
{{- end }}
{{- if .Values.upgradeCheck }}
---
apiVersion: batch/v1
kind: Job
metadata:
  {{- include "ottla.metadata" (list . "check" "-check") | nindent 2 }}
  annotations:
    helm.sh/hook: pre-upgrade,pre-rollback
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  backoffLimit: 0
  activeDeadlineSeconds: 240
  template:
    {{- include "ottla.jobPod" (list . "check") | nindent 4 }}
            - {name: FIXED_VALUES, value: {{ include "ottla.fixedValues" . | quote }}}
            - name: INSTALLED_FIXED_VALUES
              valueFrom:
                configMapKeyRef: {name: {{ include "ottla.name" . }}, key: fixed-values, optional: true}
            - {name: POD_CHECKSUM, value: {{ include "ottla.nodePod" . | sha256sum | quote }}}
            - name: INSTALLED_POD_CHECKSUM
              valueFrom:
                configMapKeyRef: {name: {{ include "ottla.name" . }}, key: pod-checksum, optional: true}
            {{- if (.Values.controllers).enabled }}
            - name: LAST_CONTROLLER
              value: {{ add (include "ottla.firstControllerId" .) .Values.controllers.replicas -1 | quote }}
            - {name: CONTROLLER_CHECKSUM, value: {{ include "ottla.controllerPod" . | sha256sum | quote }}}
            - name: INSTALLED_CONTROLLER_CHECKSUM
              valueFrom:
                configMapKeyRef: {name: {{ include "ottla.name" . }}, key: controller-checksum, optional: true}
            {{- end }}
{{- end }}
