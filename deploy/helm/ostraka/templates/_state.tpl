{{- /* The value "state" as JSON, with its templates expanded. */}}
{{- define "ostraka.state" -}}
{{- if not (kindIs "map" (.Values.state | default dict)) }}{{ fail "state must be a map, such as {buckets: {uploads: {}}}" }}{{ end }}
{{- $state := tpl (toYaml (.Values.state | default dict)) . | fromYaml }}
{{- with $state.Error }}{{ fail (print "state is not valid YAML after its templates are expanded: " .) }}{{ end }}
{{- toJson $state }}
{{- end }}

{{- /* Matches a JSON string of the form secret:NAME/KEY. */}}
{{- define "ostraka.secretReference" -}}
"secret:([a-z0-9][a-z0-9.-]*)/([\w.-]+)"
{{- end }}

{{- /* The sorted names of the Secrets that the state refers to, as a JSON list. */}}
{{- define "ostraka.stateSecrets" -}}
{{- $pattern := include "ostraka.secretReference" . }}
{{- $names := list }}
{{- range regexFindAll $pattern (include "ostraka.state" .) -1 }}{{ $names = append $names (regexReplaceAll $pattern . "${1}") }}{{ end }}
{{- $names | uniq | sortAlpha | toJson }}
{{- end }}
