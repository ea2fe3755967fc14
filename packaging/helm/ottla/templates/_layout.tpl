{{/* (root, the installed StatefulSet of the brokers). Fails if the values change its controllers or its volumes. */}}
{{- define "ottla.validateLayout" -}}
{{- $ := first . }}
{{- $installed := (last .).spec }}

{{- $controllers := 0 }}
{{- range (first $installed.template.spec.containers).env }}
  {{- if eq .name "CONTROLLER_REPLICAS" }}{{ $controllers = int .value }}{{ end }}
{{- end }}
{{- if ne (not $controllers) (not ($.Values.controllers).enabled) }}
  {{- fail "an upgrade cannot change controllers.enabled: the new voters would not have the cluster's metadata" }}
{{- end }}
{{- if and $controllers (ne $controllers (int $.Values.controllers.replicas)) }}
  {{- fail (printf "an upgrade cannot change controllers.replicas=%d: the quorum is static" $controllers) }}
{{- end }}

{{- $added := deepCopy (default dict $.Values.storage.additionalVolumes) }}
{{- range rest $installed.volumeClaimTemplates }}
  {{- $name := trimPrefix "log-" .metadata.name }}
  {{- if not (hasKey $added $name) }}
    {{- fail (printf "an upgrade cannot remove storage.additionalVolumes.%s: its replicas would be lost" $name) }}
  {{- end }}
  {{- $_ := unset $added $name }}
{{- end }}
{{- range $name, $_ := $added }}
  {{- fail (printf "to add storage.additionalVolumes.%s, see \"Add a volume\" in docs/operate/kubernetes.md" $name) }}
{{- end }}
{{- end }}
