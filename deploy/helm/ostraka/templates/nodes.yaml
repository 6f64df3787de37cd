{{- $root := . }}
{{- $name := include "ostraka.name" . }}
{{- $nodes := int .Values.nodes }}
{{- if eq $nodes 2 }}{{ fail "nodes: a cluster of 2 nodes cannot tolerate a node failure; use 1, or 3 or more" }}{{ end }}
{{- /* The first node creates the cluster, and the others join it. */}}
{{- $firstPort := (.Values.firstNode).port | default 7000 | int }}
{{- $otherPort := (.Values.otherNodes).port | default 7000 | int }}
{{- $shared := include "ostraka.isOnIfNew" (dict "root" . "value" .Values.sharedJoinList) }}
{{- $addresses := list (printf "%s-first-0.%s-nodes:%d" $name $name $firstPort) }}
{{- range $i := until (sub $nodes 1 | int) }}{{ $addresses = append $addresses (printf "%s-%d.%s-nodes:%d" $name $i $name $otherPort) }}{{ end }}
{{- $rejoin := (.Values.firstNode).join }}
{{- if and $rejoin (eq $nodes 1) }}{{ fail "firstNode.join: a standalone server has no cluster to join" }}{{ end }}
{{- $sets := list (dict "name" (printf "%s-first" $name) "replicas" 1 "first" true "port" $firstPort) }}
{{- if gt $nodes 1 }}{{ $sets = append $sets (dict "name" $name "replicas" (sub $nodes 1) "first" false "port" $otherPort) }}{{ end }}
{{- $claims := include "ostraka.claims" . | fromJsonArray }}
{{- $settings := include "ostraka.settings" . | fromJson }}
{{- if and .Values.state $settings.apply }}{{ fail "state and settings.apply both specify a state file; remove one of them" }}{{ end }}
{{- $metricsSecret := include "ostraka.metricsSecret" . }}
{{- $tokens := ne (toString .Values.serviceAccountTokens) "false" }}
{{- range $set := $sets }}
{{- /*
In a cluster, the rollout controller restarts the pods. A StatefulSet that was created with rolling
updates gets its strategy from the operator instead of from this template, so that a rollback to an
older chart does not turn rolling updates back on.
*/}}
{{- $was := lookup "apps/v1" "StatefulSet" $root.Release.Namespace $set.name }}
{{- $markerClaims := include "ostraka.markerClaims" (dict "root" $root "name" $set.name "was" $was) | fromJsonArray }}
{{- with $was }}{{ include "ostraka.rejectChangedClaims" (dict "set" . "claims" (concat $claims $markerClaims)) }}{{ end }}
{{- if and (gt $nodes 1) (eq (dig "spec" "updateStrategy" "type" "" $was) "RollingUpdate") }}
{{- $patch := `{"spec": {"updateStrategy": {"type": "OnDelete", "rollingUpdate": null}}}` }}
{{- fail (printf "StatefulSet %s uses rolling updates, which can stop several nodes at once; first run: kubectl patch statefulset %s --namespace %s --type merge --patch '%s'" $set.name $set.name $root.Release.Namespace $patch) }}
{{- end }}
{{- /* Only the first node applies the state, so that an invalid state cannot keep the others from starting. */}}
{{- $state := and $set.first $root.Values.state }}
{{- $secrets := empty $state | ternary list (include "ostraka.stateSecrets" $root | fromJsonArray) }}
{{- $onDelete := and (gt $nodes 1) (or (not $was) (dig "metadata" "annotations" "ostraka/update-strategy" "" $was)) }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $set.name }}
  labels: {{- include "ostraka.labels" $root | nindent 4 }}
  {{- if $onDelete }}
  annotations: {ostraka/update-strategy: chart}
  {{- end }}
spec:
  {{- if $onDelete }}
  updateStrategy: {type: OnDelete, rollingUpdate: null}
  {{- end }}
  replicas: {{ $set.replicas }}
  serviceName: {{ $name }}-nodes
  podManagementPolicy: Parallel
  selector:
    matchLabels:
      {{- include "ostraka.selector" $root | nindent 6 }}
      ostraka/set: {{ $set.name }}
  template:
    metadata:
      labels:
        {{- include "ostraka.labels" $root | nindent 8 }}
        ostraka/set: {{ $set.name }}
        {{- if include "ostraka.hasNewDefaults" $root }}
        ostraka/defaults: "0.9"
        {{- end }}
        {{- with omit ($root.Values.podLabels | default dict) "app.kubernetes.io/name" "app.kubernetes.io/instance" "ostraka/set" "ostraka/defaults" }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      {{- with $root.Values.podAnnotations }}
      annotations: {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      terminationGracePeriodSeconds: 60
      {{- include "ostraka.podFields" (dict "root" $root "volumes" true) | nindent 6 }}
      automountServiceAccountToken: {{ $tokens }}
      {{- if $tokens }}
      serviceAccountName: {{ $name }}
      {{- end }}
      enableServiceLinks: false # Their variables would look like Ostraka settings.
      {{- with include "ostraka.affinity" $root }}
      affinity: {{- nindent 8 . }}
      {{- end }}
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: {{ $root.Values.topologyKey }}
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {{- include "ostraka.selector" $root | nindent 14 }}
      containers:
        - name: ostraka
          image: {{ include "ostraka.image" $root | quote }}
          imagePullPolicy: {{ $root.Values.image.pullPolicy }}
          args:
            - server
            - --address=:9000
            {{- if gt $nodes 1 }}
            - --name=$(POD)
            - --node-address=:{{ $set.port }}
            - --advertise=$(POD).{{ $name }}-nodes:{{ $set.port }}
            - --cluster-secret-file=/etc/ostraka/cluster/secret
            {{- if and $shared (not $rejoin) }}
            - --join={{ join "," $addresses }}
            - --expect={{ $nodes }}
            {{- else if not $set.first }}
            - --join={{ first $addresses }}
            {{- else if $rejoin }}
            {{- range $i := until 2 }}
            - --join={{ $name }}-{{ $i }}.{{ $name }}-nodes:{{ $otherPort }}
            {{- end }}
            {{- else }}
            - --expect={{ $nodes }}
            {{- end }}
            {{- end }}
            {{- if and $root.Values.profile $set.first (not $rejoin) }}
            - --profile={{ $root.Values.profile }}
            {{- end }}
            {{- if $state }}
            - --apply=/etc/ostraka/state/state.yaml
            {{- end }}
            {{- range $claims }}
            - {{ if .metadata }}--metadata-dir={{ end }}{{ .path }}
            {{- end }}
          env:
            - {name: POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: XDG_STATE_HOME, value: /state}
            {{- /* Use environment variables, so that the health checks see these settings too. */}}
            {{- if $root.Values.tlsSecret }}
            - {name: OSTRAKA_TLS_CERT, value: /etc/ostraka/tls/tls.crt}
            - {name: OSTRAKA_TLS_KEY, value: /etc/ostraka/tls/tls.key}
            {{- end }}
            {{- if $tokens }}
            - {name: OSTRAKA_KUBERNETES_ISSUER, value: "true"}
            {{- end }}
            {{- range $k, $v := $settings }}
            - {name: OSTRAKA_{{ $k | upper | replace "-" "_" }}, value: {{ include "ostraka.setting" $v | quote }}}
            {{- end }}
            {{- with $root.Values.extraEnv }}{{ tpl (toYaml .) $root | nindent 12 }}{{ end }}
          {{- if or $root.Values.rootKeysSecret $root.Values.extraEnvFrom }}
          envFrom:
            {{- with $root.Values.rootKeysSecret }}
            - {secretRef: {name: {{ tpl . $root }}}}
            {{- end }}
            {{- with $root.Values.extraEnvFrom }}{{ tpl (toYaml .) $root | nindent 12 }}{{ end }}
          {{- end }}
          ports:
            - {name: s3, containerPort: 9000}
            - {name: console, containerPort: 9001}
            - {name: nodes, containerPort: {{ $set.port }}}
          startupProbe: {exec: {command: [/ostraka, health, --live]}, periodSeconds: 2, failureThreshold: 300}
          livenessProbe: {exec: {command: [/ostraka, health, --live]}, periodSeconds: 30, timeoutSeconds: 10, failureThreshold: 5}
          readinessProbe: {exec: {command: [/ostraka, health]}, periodSeconds: 5, timeoutSeconds: 5}
          securityContext: {{ include "ostraka.securityContext" $root }}
          {{- with $root.Values.resources }}
          resources: {{- toYaml . | nindent 12 }}
          {{- end }}
          volumeMounts:
            {{- range $claims }}
            - {name: {{ .name }}, mountPath: {{ .path }}}
            {{- end }}
            - {name: markers, mountPath: /state}
            - {name: tmp, mountPath: /tmp}
            {{- if gt $nodes 1 }}
            - {name: cluster, mountPath: /etc/ostraka/cluster, readOnly: true}
            {{- end }}
            {{- if $root.Values.tlsSecret }}
            - {name: tls, mountPath: /etc/ostraka/tls, readOnly: true}
            {{- end }}
            {{- if ($root.Values.alerts).secret }}
            - {name: alerts, mountPath: /etc/ostraka/alerts, readOnly: true}
            {{- end }}
            {{- if $metricsSecret }}
            - {name: metrics-token, mountPath: /etc/ostraka/metrics-token, readOnly: true}
            {{- end }}
            {{- if $state }}
            - {name: state, mountPath: /etc/ostraka/state, readOnly: true}
            {{- end }}
            {{- range $i, $secret := $secrets }}
            - {name: state-secret-{{ $i }}, mountPath: /etc/ostraka/secrets/{{ $secret }}, readOnly: true}
            {{- end }}
            {{- with $root.Values.extraVolumeMounts }}{{ tpl (toYaml .) $root | nindent 12 }}{{ end }}
      volumes:
        {{- if not $markerClaims }}
        - {name: markers, emptyDir: {}}
        {{- end }}
        - {name: tmp, emptyDir: {}}
        {{- if gt $nodes 1 }}
        - {name: cluster, secret: {secretName: {{ include "ostraka.clusterSecret" $root }}, defaultMode: 0440}}
        {{- end }}
        {{- with $root.Values.tlsSecret }}
        - {name: tls, secret: {secretName: {{ tpl . $root }}, defaultMode: 0440}}
        {{- end }}
        {{- with ($root.Values.alerts).secret }}
        - {name: alerts, secret: {secretName: {{ tpl . $root | quote }}, defaultMode: 0440}}
        {{- end }}
        {{- with $metricsSecret }}
        - {name: metrics-token, secret: {secretName: {{ . }}, defaultMode: 0440}}
        {{- end }}
        {{- if $state }}
        - {name: state, configMap: {name: {{ $name }}-state}}
        {{- end }}
        {{- /* A missing Secret must not stop the node. The server adds the keys when the Secret appears. */}}
        {{- range $i, $secret := $secrets }}
        - {name: state-secret-{{ $i }}, secret: {secretName: {{ quote $secret }}, defaultMode: 0440, optional: true}}
        {{- end }}
        {{- with $root.Values.extraVolumes }}{{ tpl (toYaml .) $root | nindent 8 }}{{ end }}
  volumeClaimTemplates:
    {{- range concat $claims $markerClaims }}
    - metadata: {name: {{ .name }}}
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .class }}
        storageClassName: {{ . }}
        {{- end }}
        resources: {requests: {storage: {{ .size }}}}
    {{- end }}
{{- end }}
{{- if $tokens }}
---
# This account has no role. Every service account may read the cluster's token signing keys.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $name }}
  labels: {{- include "ostraka.labels" $root | nindent 4 }}
{{- end }}
