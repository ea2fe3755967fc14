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

{{/*
(root, the NetworkPolicies of the namespace). Policies add up, so a new one that admits all clients would undo another
that restricts them. Fails if one of them may select the nodes.
*/}}
{{- define "ottla.validatePolicies" -}}
{{- $root := first . }}
{{- $isInstalled := false }}
{{- $others := list }}
{{- range $policy := last . }}
  {{- if eq $policy.metadata.name (print (include "ottla.name" $root) "-nodes") }}{{ $isInstalled = true }}{{ end }}
  {{- range $component, $pod := dict "node" $root.Values.pod "controller" ($root.Values.controllers).pod }}
    {{- $labels := merge (include "ottla.selector" (list $root $component) | fromYaml) (default dict ($pod).labels) }}
    {{- $selects := has "Ingress" $policy.spec.policyTypes }}
    {{- range $key, $value := ($policy.spec.podSelector).matchLabels }}
      {{- $selects = and $selects (eq (toString (get $labels $key)) $value) }}
    {{- end }}
    {{- if $selects }}{{ $others = append $others $policy.metadata.name }}{{ end }}
  {{- end }}
{{- end }}
{{- if and $others (not $isInstalled) }}
  {{- fail (printf "the chart's NetworkPolicy would admit clients that %s may exclude: set networkPolicy.clients, or networkPolicy.enabled=false" (uniq $others | join ", ")) }}
{{- end }}
{{- end }}
