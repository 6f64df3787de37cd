apiVersion: v1
kind: Service
metadata:
  name: {{ include "ostraka.name" . }}
  labels: {{- include "ostraka.labels" . | nindent 4 }}
  {{- with .Values.service.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .Values.service.type }}
  selector: {{- include "ostraka.selector" . | nindent 4 }}
  ports:
    - {name: s3, port: {{ .Values.service.port }}, targetPort: s3}
    - {name: console, port: {{ add1 .Values.service.port }}, targetPort: console}
---
# Provides the DNS names that nodes use to find each other, even before they are ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "ostraka.name" . }}-nodes
  labels: {{- include "ostraka.labels" . | nindent 4 }}
    ostraka/service: nodes
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- include "ostraka.selector" . | nindent 4 }}
  ports:
    - {name: s3, port: 9000, targetPort: s3}
    - {name: nodes, port: 7000, targetPort: nodes}
