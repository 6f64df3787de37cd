{{- /* The persistent volume claims of one node, as a JSON list. */}}
{{- define "ostraka.claims" -}}
{{- $claims := list }}
{{- with $v := .Values.drives }}
{{- range $i := until (int $v.count) }}
{{- $name := printf "d%d" (add1 $i) }}
{{- $claims = append $claims (dict "name" $name "path" (print "/data/" $name) "size" (include "ostraka.setting" $v.size) "class" $v.storageClass) }}
{{- end }}
{{- end }}
{{- with $v := .Values.metadataVolumes }}
{{- range $i := until (int $v.count) }}
{{- $name := printf "m%d" (add1 $i) }}
{{- $size := include "ostraka.setting" ($v.size | default "20Gi") }}
{{- $claims = append $claims (dict "name" $name "path" (print "/metadata/" $name) "size" $size "class" $v.storageClass "metadata" true) }}
{{- end }}
{{- end }}
{{- toJson $claims }}
{{- end }}

{{- /*
The claim for the markers of the StatefulSet "name", as a JSON list with at most one entry. "was" is the
existing StatefulSet, if any. The claims of a StatefulSet cannot change, so by default only a release that
is known to be new gets one. Without access to the API server, every release would look new.
*/}}
{{- define "ostraka.markerClaims" -}}
{{- $values := .root.Values.markerVolume | default dict }}
{{- $namespace := .root.Release.Namespace }}
{{- $claim := dict "name" "markers" "size" ($values.size | default "1Gi") "class" ($values.storageClass | default .root.Values.drives.storageClass) }}
{{- $wanted := false }}
{{- if kindIs "bool" $values.claim }}
{{- $wanted = $values.claim }}
{{- else if .was }}
{{- range .was.spec.volumeClaimTemplates }}
{{- if eq .metadata.name "markers" }}
{{- $wanted = true }}
{{- $claim = dict "name" "markers" "size" .spec.resources.requests.storage "class" .spec.storageClassName }}
{{- end }}
{{- end }}
{{- else if eq (int .root.Values.nodes) 1 }}
{{- if .root.Release.IsInstall }}
{{- $wanted = not (empty (lookup "apps/v1" "StatefulSet" $namespace "")) }}
{{- else }}{{/* The StatefulSet was deleted without its pod, to change the volumes. */}}
{{- $wanted = not (empty (lookup "v1" "PersistentVolumeClaim" $namespace (printf "markers-%s-0" .name))) }}
{{- end }}
{{- end }}
{{- ternary (list $claim) list $wanted | toJson }}
{{- end }}

{{- /* Converts a quantity to whole bytes. The API server rewrites quantities, such as 1024Gi to 1Ti. */}}
{{- define "ostraka.bytes" -}}
{{- $unit := regexFind "[a-zA-Z]*$" . }}
{{- $factors := dict "m" 1e-3 "k" 1e3 "M" 1e6 "G" 1e9 "T" 1e12 "P" 1e15 "Ki" 0x400 "Mi" 0x100000 "Gi" 0x40000000 "Ti" 0x10000000000 "Pi" 0x4000000000000 }}
{{- mulf (trimSuffix $unit .) (get $factors $unit | default 1) | printf "%.0f" }}
{{- end }}

{{- /*
Fails if "claims" differ from those of the existing StatefulSet "set". Kubernetes would reject the
change too, but only after Helm has applied other parts of the upgrade, and without naming the cause.
*/}}
{{- define "ostraka.rejectChangedClaims" -}}
{{- $have := list }}{{ $haveText := list }}{{ $want := list }}{{ $wantText := list }}
{{- range .set.spec.volumeClaimTemplates }}
{{- $class := .spec.storageClassName | default "" }}
{{- $have = append $have (list .metadata.name (include "ostraka.bytes" .spec.resources.requests.storage) $class) }}
{{- $haveText = append $haveText (cat .metadata.name .spec.resources.requests.storage $class | trim) }}
{{- end }}
{{- range .claims }}
{{- $class := .class | default "" }}
{{- $want = append $want (list .name (include "ostraka.bytes" .size) $class) }}
{{- $wantText = append $wantText (cat .name .size $class | trim) }}
{{- end }}
{{- if not (deepEqual $have $want) }}
{{- fail (cat "Kubernetes cannot change the volumes of the StatefulSet" (print .set.metadata.name ".")
  "It has" (join ", " $haveText) "but the values specify" (print (join ", " $wantText) ".")
  "Restore drives, metadataVolumes and markerVolume, or see \"Adding capacity\" in docs/operations/kubernetes.md.") }}
{{- end }}
{{- end }}
