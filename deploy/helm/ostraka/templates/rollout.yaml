{{- /* docs/internals/decisions/0030-rollouts-on-kubernetes.md explains this file. */}}
{{- $nodes := int .Values.nodes }}
{{- if gt $nodes 1 }}
{{- $base := include "ostraka.name" . }}
{{- $name := printf "%s-rollout" $base }}
{{- $sets := list $base (printf "%s-first" $base) }}
{{- $pods := list (printf "%s-first-0" $base) }}
{{- range $i := until (sub $nodes 1 | int) }}{{ $pods = append $pods (printf "%s-%d" $base $i) }}{{ end }}
{{- $rules := list
  (dict "apiGroups" (list "apps") "resources" (list "statefulsets") "resourceNames" $sets "verbs" (list "get"))
  (dict "apiGroups" (list "") "resources" (list "pods") "verbs" (list "list"))
  (dict "apiGroups" (list "") "resources" (list "pods") "resourceNames" $pods "verbs" (list "delete")) }}
{{- $args := list }}
{{- if not .Values.clusterSecret }}
{{- $rules = append $rules (dict "apiGroups" (list "") "resources" (list "secrets") "verbs" (list "create")) }}
{{- $args = list (printf "--create-secret=%s" (include "ostraka.clusterSecret" .)) }}
{{- end }}
{{- include "ostraka.account" (dict "root" . "name" $name "rules" $rules) }}
---
# Restarts outdated pods one at a time. Its pod is ready when the rollout is complete.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}
  labels: {{- include "ostraka.labels" . | nindent 4 }}
spec:
  replicas: 1
  strategy: {type: Recreate} # Only one controller may run.
  progressDeadlineSeconds: 86400
  selector:
    matchLabels: {app.kubernetes.io/name: {{ .Chart.Name }}-rollout, app.kubernetes.io/instance: {{ .Release.Name | quote }}}
  template:
    metadata:
      labels: {app.kubernetes.io/name: {{ .Chart.Name }}-rollout, app.kubernetes.io/instance: {{ .Release.Name | quote }}}
      annotations:
        {{- with (.Values.rollout).podAnnotations }}{{ toYaml . | nindent 8 }}{{ end }}
        # A change to the nodes starts a new controller, so that `helm --wait` waits for the rollout.
        ostraka/nodes-checksum: {{ include (print .Template.BasePath "/nodes.yaml") . | sha256sum | quote }}
    spec: {{- include "ostraka.rolloutPod" (dict "root" . "name" $name "args" $args) | nindent 6 }}
---
# When Kubernetes nodes are drained, evict only one pod at a time. The controller's pod counts too:
# it is not ready while a node catches up, which uses up the budget.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $base }}
  labels: {{- include "ostraka.labels" . | nindent 4 }}
spec:
  maxUnavailable: 1
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels: {app.kubernetes.io/instance: {{ .Release.Name | quote }}}
    matchExpressions:
      - {key: app.kubernetes.io/name, operator: In, values: [{{ .Chart.Name }}, {{ .Chart.Name }}-rollout]}
{{- end }}
