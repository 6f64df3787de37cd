apiVersion: v1
kind: Secret
metadata:
  name: {{ .Release.Name }}-s3
stringData:
  secret-key: {{ .Values.secretKey | quote }}
