{{- /*
The prefix of all names. Kubernetes labels each pod with NAME-first-HASH, where the hash has up to 10
characters and the label at most 63. A longer NAME than 46 characters is therefore shortened, unless
a short hash has let the release start with it.
*/}}
{{- define "ostraka.name" -}}
{{- $full := contains .Chart.Name .Release.Name | ternary .Release.Name (printf "%s-%s" .Release.Name .Chart.Name) | lower }}
{{- $name := $full | trunc 50 | trimSuffix "-" }}
{{- if .Values.fullnameOverride }}
{{- $name = .Values.fullnameOverride }}
{{- else if gt (len $name) 46 }}
{{- $status := lookup "apps/v1" "StatefulSet" .Release.Namespace (printf "%s-first" $name) | dig "status" dict }}
{{- if not (or $status.replicas (and $status.currentRevision (le (len $status.currentRevision) 63))) }}
{{- $name = printf "%s-%s" ($full | trunc 37 | trimSuffix "-") (sha256sum $full | trunc 8) }}
{{- end }}
{{- end }}
{{- $name }}
{{- end }}

{{- define "ostraka.selector" -}}
app.kubernetes.io/name: {{ .Chart.Name }}
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end }}

{{- define "ostraka.labels" -}}
{{ include "ostraka.selector" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
{{- end }}

{{- define "ostraka.image" -}}
{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}
{{- end }}

{{- define "ostraka.clusterSecret" -}}
{{ .Values.clusterSecret | default (printf "%s-cluster" (include "ostraka.name" .)) }}
{{- end }}

{{- /*
Formats a setting as the value of an environment variable. Lists are separated by commas. Helm reads
all numbers as floats, and would print large ones with an exponent.
*/}}
{{- define "ostraka.setting" -}}
{{- if kindIs "slice" . }}
{{- range $i, $item := . }}{{ if $i }},{{ end }}{{ include "ostraka.setting" $item }}{{ end }}
{{- else if kindIs "map" . }}{{ fail "settings: a value must be a string, a number, a boolean or a list" }}
{{- else if kindIs "float64" . }}{{ toJson . }}
{{- else }}{{ . }}
{{- end }}
{{- end }}

{{- /* Prints the map "defaults" as JSON, with the fields of the map "values" replacing its own. */}}
{{- define "ostraka.override" -}}
{{- range $k, $v := .values }}
{{- if kindIs "invalid" $v }}{{ $_ := unset $.defaults $k }}{{ else }}{{ $_ := set $.defaults $k $v }}{{ end }}
{{- end }}
{{- toJson .defaults }}
{{- end }}

{{- /*
The fields that the pods of the nodes and of the controller share. Takes root and volumes, which is
true if the pod has drives. The defaults are not in values.yaml, because `helm upgrade --reuse-values`
does not read that file.
*/}}
{{- define "ostraka.podFields" -}}
{{- $values := .root.Values }}
{{- $context := dict "runAsNonRoot" true "runAsUser" 10001 "runAsGroup" 10001 "seccompProfile" (dict "type" "RuntimeDefault") }}
{{- if .volumes }}{{ $context = merge $context (dict "fsGroup" 10001 "fsGroupChangePolicy" "OnRootMismatch") }}{{ end }}
{{- if $values.openshift }}{{ $context = omit $context "runAsUser" "runAsGroup" "fsGroup" }}{{ end -}}
securityContext: {{ include "ostraka.override" (dict "defaults" $context "values" $values.podSecurityContext) }}
{{- with concat ($values.imagePullSecrets | default list) (($values.global).imagePullSecrets | default list) }}
imagePullSecrets:
  {{- range . }}
  - {name: {{ if kindIs "map" . }}{{ .name | quote }}{{ else }}{{ quote . }}{{ end }}}
  {{- end }}
{{- end }}
{{- with $values.priorityClassName }}
priorityClassName: {{ quote . }}
{{- end }}
{{- with $values.nodeSelector }}
nodeSelector: {{- toYaml . | nindent 2 }}
{{- end }}
{{- with $values.tolerations }}
tolerations: {{- toYaml . | nindent 2 }}
{{- end }}
{{- end }}

{{- define "ostraka.securityContext" -}}
{{- $context := dict "allowPrivilegeEscalation" false "readOnlyRootFilesystem" true "capabilities" (dict "drop" (list "ALL")) }}
{{- include "ostraka.override" (dict "defaults" $context "values" .Values.securityContext) }}
{{- end }}

{{- /*
"true" if this chart, or a later one, installed the release. Older releases keep their old defaults. A
label of the pods records it, because they outlive a StatefulSet that is deleted to change its volumes.
*/}}
{{- define "ostraka.hasNewDefaults" -}}
{{- $first := printf "%s-first" (include "ostraka.name" .) }}
{{- $pod := lookup "apps/v1" "StatefulSet" .Release.Namespace $first | dig "spec" "template" dict }}
{{- $pod = $pod | default (lookup "v1" "Pod" .Release.Namespace (printf "%s-0" $first)) }}
{{- if empty $pod | ternary .Release.IsInstall (hasKey (dig "metadata" "labels" dict $pod) "ostraka/defaults") }}true{{ end }}
{{- end }}

{{- /* "true" if the boolean "value" is, or if it is unset in a release with the new defaults. Takes root and value. */}}
{{- define "ostraka.isOnIfNew" -}}
{{- if kindIs "invalid" .value }}{{ include "ostraka.hasNewDefaults" .root }}{{ else if .value }}true{{ end }}
{{- end }}

{{- /* The affinity of the nodes' pods, or nothing. */}}
{{- define "ostraka.affinity" -}}
{{- $affinity := deepCopy (.Values.affinity | default dict) }}
{{- if include "ostraka.isOnIfNew" (dict "root" . "value" .Values.strictPlacement) }}
{{- $required := "requiredDuringSchedulingIgnoredDuringExecution" }}
{{- $term := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" (dict "matchLabels" (include "ostraka.selector" . | fromYaml)) }}
{{- $anti := $affinity.podAntiAffinity | default dict }}
{{- $_ := set $affinity "podAntiAffinity" (set $anti $required (append (get $anti $required | default list) $term)) }}
{{- end }}
{{- with $affinity }}{{ toYaml . }}{{ end }}
{{- end }}

{{- /*
The name of the Secret with the chart's metrics token, or nothing. The ServiceMonitor gets one unless
the values specify credentials for it, or control access to the metrics.
*/}}
{{- define "ostraka.metricsSecret" -}}
{{- $endpoint := pick ((.Values.serviceMonitor).endpoint | default dict) "authorization" "bearerTokenFile" "bearerTokenSecret" }}
{{- $settings := pick (.Values.settings | default dict) "metrics-token-file" "operator-address" "public-metrics" }}
{{- $chosen := concat (values $endpoint) (values $settings) | compact }}
{{- if and (.Values.serviceMonitor).enabled (not $chosen) }}{{ include "ostraka.name" . }}-metrics{{ end }}
{{- end }}

{{- /* The server settings as JSON: those that other values imply, overridden by "settings". */}}
{{- define "ostraka.settings" -}}
{{- $implied := dict }}
{{- with .Values.ingress }}
{{- if and .enabled .consoleHost }}
{{- $scheme := empty .tls | ternary "http" "https" }}
{{- $implied = dict "public-host" (printf "%s://%s" $scheme (toString .host)) "console-url" (printf "%s://%s" $scheme .consoleHost) }}
{{- end }}
{{- end }}
{{- if (.Values.alerts).secret }}
{{- /* `helm upgrade --reuse-values` does not read the default in values.yaml. */}}
{{- $urls := dig "urlsKey" "alert-url" .Values.alerts }}
{{- if not (or $urls .Values.alerts.heartbeatKey) }}{{ fail "alerts: set urlsKey or heartbeatKey" }}{{ end }}
{{- with $urls }}{{ $_ := set $implied "alert-url-file" (printf "/etc/ostraka/alerts/%s" .) }}{{ end }}
{{- with .Values.alerts.heartbeatKey }}{{ $_ := set $implied "heartbeat-url-file" (printf "/etc/ostraka/alerts/%s" .) }}{{ end }}
{{- $_ := set $implied "alert-name" (printf "%s/%s" .Release.Namespace .Release.Name | trunc 100) }}
{{- else if (.Values.alerts).heartbeatKey }}{{ fail "alerts.heartbeatKey requires alerts.secret" }}
{{- end }}
{{- if include "ostraka.metricsSecret" . }}{{ $_ := set $implied "metrics-token-file" "/etc/ostraka/metrics-token/token" }}{{ end }}
{{- include "ostraka.override" (dict "defaults" $implied "values" .Values.settings) }}
{{- end }}

{{- /* The pod of the rollout controller. Takes root, name and args. */}}
{{- define "ostraka.rolloutPod" -}}
{{- $name := include "ostraka.name" .root }}
{{- $rollout := .root.Values.rollout | default dict -}}
serviceAccountName: {{ .name }}
restartPolicy: Always
enableServiceLinks: false
{{ include "ostraka.podFields" (dict "root" .root) }}
{{- with (.root.Values.affinity).nodeAffinity }}
affinity: {nodeAffinity: {{ toJson . }}}
{{- end }}
containers:
  - name: rollout
    image: {{ $rollout.image | default (include "ostraka.image" .root) | quote }}
    imagePullPolicy: {{ .root.Values.image.pullPolicy }}
    args: {{ concat (list "rollout" (printf "--namespace=%s" .root.Release.Namespace)) .args (list $name (printf "%s-first" $name)) | toJson }}
    securityContext: {{ include "ostraka.securityContext" .root }}
    {{- with $rollout.resources }}
    resources: {{- toYaml . | nindent 6 }}
    {{- end }}
    readinessProbe: {exec: {command: [/ostraka, health]}, periodSeconds: 2, timeoutSeconds: 5, failureThreshold: 1}
{{- end }}

{{- /* A service account and its role. Takes root, name and rules. */}}
{{- define "ostraka.account" -}}
{{- range $kind := list "ServiceAccount" "Role" "RoleBinding" }}
---
apiVersion: {{ eq $kind "ServiceAccount" | ternary "v1" "rbac.authorization.k8s.io/v1" }}
kind: {{ $kind }}
metadata:
  name: {{ $.name }}
  labels: {{- include "ostraka.labels" $.root | nindent 4 }}
{{- if eq $kind "Role" }}
rules: {{- toYaml $.rules | nindent 2 }}
{{- else if eq $kind "RoleBinding" }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $.name }}}
subjects:
  - {kind: ServiceAccount, name: {{ $.name }}, namespace: {{ $.root.Release.Namespace | quote }}}
{{- end }}
{{- end }}
{{- end }}
