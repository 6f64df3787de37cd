{{- /*
Anyone with the cluster secret can join as a node. The rollout controller generates it, so that
rendering the chart always gives the same result. The chart of release 0.2.0 generated it here, and
such a Secret remains part of its release.
*/}}
{{- $name := printf "%s-cluster" (include "ostraka.name" .) }}
{{- $was := lookup "v1" "Secret" .Release.Namespace $name }}
{{- if eq (dig "metadata" "annotations" "meta.helm.sh/release-name" "" $was) .Release.Name }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  labels: {{- include "ostraka.labels" . | nindent 4 }}
  annotations: {helm.sh/resource-policy: keep}
data:
  secret: {{ $was.data.secret }}
{{- end }}
