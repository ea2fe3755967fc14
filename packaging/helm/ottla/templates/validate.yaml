{{- /* Rules that involve several values. values.schema.json checks single values. */}}
{{- $security := .Values.security }}
{{- $_ := required "image.repository is required: build the image and push it to your registry" .Values.image.repository }}
{{- if regexMatch "[:@][^/]*$" .Values.image.repository }}
  {{- fail "image.repository must not contain a tag or a digest: set image.tag" }}
{{- end }}
{{- if not (regexMatch `^(\w[\w.-]*(@\w+:[0-9a-f]+)?)?$` (include "ottla.imageTag" .)) }}
  {{- fail "image.tag must be TAG or TAG@sha256:DIGEST" }}
{{- end }}
{{- if kindIs "float64" .Values.image.tag }}
  {{- /* --set yields an integer, which --reuse-values turns into a float. */}}
  {{- $installed := lookup "apps/v1" "StatefulSet" .Release.Namespace (include "ottla.name" .) | toJson }}
  {{- if not (contains (printf `:%s","imagePullPolicy"` (include "ottla.imageTag" .)) $installed) }}
    {{- fail "quote image.tag, or use --set: YAML changes numbers such as 1.0 and 0123" }}
  {{- end }}
{{- end }}
{{- if not (regexMatch "^[a-z][a-z0-9-]{0,43}$" (include "ottla.name" .)) }}
  {{- fail "the release name must start with a letter, contain no dot, and have at most 38 characters" }}
{{- end }}
{{- $hasControllers := (.Values.controllers).enabled }}
{{- if .Release.IsUpgrade }}
  {{- /* Unlike the check Job, these rules also apply with --no-hooks. */}}
  {{- range (lookup "apps/v1" "StatefulSet" .Release.Namespace "").items }}
    {{- $isOwn := deepEqual .spec.selector.matchLabels (include "ottla.selector" (list $ "node") | fromYaml) }}
    {{- if and $isOwn (ne .metadata.name (include "ottla.name" $)) }}
      {{- fail (print "a new name would replace the cluster with an empty one: set fullnameOverride=" .metadata.name) }}
    {{- end }}
    {{- if $isOwn }}{{ include "ottla.validateLayout" (list $ .) }}{{ end }}
  {{- end }}
{{- end }}

{{- if $hasControllers }}
  {{- range list "replicas" "storage" "pod" }}
    {{- $_ := required (print "controllers.enabled requires controllers." .) (get $.Values.controllers .) }}
  {{- end }}
  {{- if or (lt (int .Values.replicas) 3) (gt (int .Values.replicas) (include "ottla.firstControllerId" . | int)) }}
    {{- fail (print "controllers.enabled requires replicas from 3 to " (include "ottla.firstControllerId" .)) }}
  {{- end }}
  {{- if gt (len (include "ottla.name" .)) 41 }}
    {{- fail "controllers.enabled requires a name of at most 41 characters: set fullnameOverride" }}
  {{- end }}
  {{- /* Empty controllers would found a quorum with the same cluster ID, and the brokers would copy its metadata. */}}
  {{- $claim := printf "data-%s-%%s" (include "ottla.name" .) }}
  {{- $existing := list }}
  {{- range until (int .Values.controllers.replicas) }}
    {{- if lookup "v1" "PersistentVolumeClaim" $.Release.Namespace (printf $claim (print "controller-" .)) }}
      {{- $existing = append $existing . }}
    {{- end }}
  {{- end }}
  {{- if and (le (mul 2 (len $existing)) (int .Values.controllers.replicas)) (lookup "v1" "PersistentVolumeClaim" .Release.Namespace (printf $claim "0")) }}
    {{- fail "the brokers' claims exist without those of most controllers, which have the metadata: restore them or recover the quorum, set controllers.enabled=false if the cluster had no dedicated controllers, or delete the brokers' claims for a new cluster" }}
  {{- end }}
{{- end }}
{{- if or $hasControllers .Values.storage.additionalVolumes }}
  {{- range .Values.pod.volumeMounts }}
    {{- if regexMatch "^/mnt/volumes(/|$)" (toString .mountPath) }}
      {{- fail "pod.volumeMounts must not use /mnt/volumes, which is for storage.additionalVolumes" }}
    {{- end }}
  {{- end }}
{{- end }}
{{- range $name, $_ := .Values.storage.additionalVolumes }}
  {{- range $.Values.pod.volumes }}
    {{- if eq (toString .name) (print "log-" $name) }}
      {{- fail (printf "pod.volumes must not contain %s: storage.additionalVolumes uses this name" .name) }}
    {{- end }}
  {{- end }}
{{- end }}

{{- if eq (int .Values.replicas) 2 }}
  {{- fail "replicas must be 1 or at least 3, because two voters tolerate no failure" }}
{{- end }}
{{- include "ottla.applySingleNodeDefaults" . }}
{{- range $config := list .Values.config (ternary (.Values.controllers).config dict (not (not $hasControllers))) }}
  {{- range $key, $value := $config }}
    {{- if and (regexMatch `(replication\.factor|min\.insync\.replicas|min\.isr)$` $key) (gt (int $value) (int $.Values.replicas)) }}
      {{- fail (printf "%s=%v exceeds the number of brokers, replicas=%v" $key $value $.Values.replicas) }}
    {{- end }}
  {{- end }}
{{- end }}

{{- range $resource := .Values.apply }}
  {{- range $server := list $.Values.connect $.Values.sql }}
    {{- if and $security.enabled $server.enabled (eq $resource.kind "KafkaUser") (eq (toString $resource.metadata.name) $server.user) }}
      {{- fail (print "apply would remove the ACLs that the chart gives to " $server.user ": use `ottla acl add` for this user") }}
    {{- end }}
  {{- end }}
{{- end }}

{{- $secrets := dict "security.tlsSecret" $security.tlsSecret "security.usersSecret" $security.usersSecret }}
{{- if $hasControllers }}
  {{- $_ := set $secrets "controllers.loginsSecret" .Values.controllers.loginsSecret }}
{{- end }}
{{- if .Values.monitoring.podMonitor }}
  {{- $_ := set $secrets "monitoring.loginSecret" .Values.monitoring.loginSecret }}
{{- end }}
{{- range $component, $server := pick .Values "connect" "sql" }}
  {{- if $server.enabled }}
    {{- $_ := set $secrets (print $component ".tlsSecret") $server.tlsSecret }}
    {{- $_ := set $secrets (print $component ".loginsSecret") $server.loginsSecret }}
    {{- if and $server.tlsSecret (eq $server.tlsSecret $security.tlsSecret) }}
      {{- fail (print $component ".tlsSecret must differ from security.tlsSecret, whose key belongs to a super user") }}
    {{- end }}
  {{- end }}
{{- end }}
{{- range $key, $name := $secrets }}
  {{- if and $security.enabled (not $name) }}{{ fail (print "security.enabled requires " $key) }}{{ end }}
  {{- if and $name (not $security.enabled) }}{{ fail (print $key " requires security.enabled") }}{{ end }}
{{- end }}

{{- with .Values.external }}
  {{- if and .enabled (not $security.enabled) (not .allowPlaintext) }}
    {{- fail "external.enabled requires security.enabled or external.allowPlaintext" }}
  {{- end }}
  {{- if and .enabled (eq .type "LoadBalancer") (not (contains "{id}" .host)) }}
    {{- fail "external.host must contain {id}, because each broker has its own load balancer" }}
  {{- end }}
  {{- if gt (add .nodePort $.Values.replicas) 65535 }}
    {{- fail "external.nodePort is too high: broker N uses nodePort + 1 + N" }}
  {{- end }}
  {{- if and .loadBalancerSourceRanges (ne .type "LoadBalancer") }}
    {{- fail "external.loadBalancerSourceRanges requires external.type=LoadBalancer" }}
  {{- end }}
{{- end }}
{{- if and .Values.monitoring.alerts (not .Values.monitoring.podMonitor) }}
  {{- fail "monitoring.alerts requires monitoring.podMonitor, which adds the label that the rules select" }}
{{- end }}
