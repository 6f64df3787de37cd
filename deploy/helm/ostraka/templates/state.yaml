{{- if .Values.state }}
{{- $state := regexReplaceAll (include "ostraka.secretReference" .) (include "ostraka.state" .) "\"file:/etc/ostraka/secrets/${1}/${2}\"" }}
{{- with regexFind ":\"secret:[^\"]*\"" $state }}{{ fail (printf "state: %s must have the form secret:NAME/KEY" (trimPrefix ":" .)) }}{{ end }}
# The pods have no checksum of this file, because the server applies changes while it runs.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "ostraka.name" . }}-state
  labels: {{- include "ostraka.labels" . | nindent 4 }}
data:
  state.yaml: | {{- fromJson $state | toYaml | nindent 4 }}
{{- end }}
