{{- if (.Values.ingress).enabled }}
{{- $name := include "ostraka.name" . }}
{{- $ingress := .Values.ingress }}
{{- $routes := list (dict "host" (required "ingress.host must be the host name of the S3 API" $ingress.host) "port" "s3") }}
{{- range $ingress.extraHosts }}{{ $routes = append $routes (dict "host" . "port" "s3") }}{{ end }}
{{- if eq ($ingress.consoleHost | default "") $ingress.host }}{{ fail "ingress.consoleHost must differ from ingress.host" }}{{ end }}
{{- with $ingress.consoleHost }}{{ $routes = append $routes (dict "host" . "port" "console") }}{{ end }}
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: {{ $name }}
  labels: {{- include "ostraka.labels" . | nindent 4 }}
  {{- with $ingress.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  {{- with $ingress.className }}
  ingressClassName: {{ quote . }}
  {{- end }}
  {{- with $ingress.tls }}
  tls: {{- toYaml . | nindent 4 }}
  {{- end }}
  rules:
    {{- range $routes }}
    - host: {{ quote .host }}
      http:
        paths:
          - {path: /, pathType: Prefix, backend: {service: {name: {{ $name }}, port: {name: {{ .port }}}}}}
    {{- end }}
{{- end }}
