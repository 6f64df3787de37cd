{{- if (.Values.serviceMonitor).enabled }}
{{- $name := include "ostraka.name" . }}
{{- /* The alerts need one job per cluster, with a name that starts with "ostraka". */}}
{{- $job := dict "action" "replace" "targetLabel" "job" "replacement" (printf "ostraka/%s/%s" .Release.Namespace $name) }}
{{- $endpoint := dict "port" "s3" "path" "/-/metrics" "scheme" (empty .Values.tlsSecret | ternary "http" "https") "relabelings" (list $job) }}
{{- with include "ostraka.metricsSecret" . }}
{{- $_ := set $endpoint "authorization" (dict "credentials" (dict "name" . "key" "token")) }}
{{- /* Without access to the cluster, each rendering generates a new token. The nodes reload it. */}}
apiVersion: v1
kind: Secret
metadata:
  name: {{ . }}
  labels: {{- include "ostraka.labels" $ | nindent 4 }}
data:
  token: {{ lookup "v1" "Secret" $.Release.Namespace . | dig "data" "token" (randAlphaNum 32 | b64enc) | quote }}
---
{{- end }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ $name }}
  labels: {{ include "ostraka.override" (dict "defaults" (include "ostraka.labels" . | fromYaml) "values" .Values.serviceMonitor.labels) }}
spec:
  selector: # The headless Service also lists the pods that are not ready.
    matchLabels: {{- include "ostraka.selector" . | nindent 6 }}
      ostraka/service: nodes
  endpoints:
    - {{ include "ostraka.override" (dict "defaults" $endpoint "values" .Values.serviceMonitor.endpoint) }}
{{- end }}
