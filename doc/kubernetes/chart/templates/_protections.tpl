{{/*
tls.enabled and bootstrapOnce have no default value. A new cluster gets both, and an existing one keeps what it has.
*/}}

{{/* The value of a variable in the nodes' StatefulSet. The argument is a list of that object and the variable's name. */}}
{{- define "doozer.variable" -}}
{{- range (first .).spec.template.spec.containers }}
  {{- range .env }}{{ if eq .name (last $) }}{{ .value }}{{ end }}{{ end }}
{{- end }}
{{- end }}

{{/* Not empty if a node has a claim. The claims outlive a release. */}}
{{- define "doozer.hasClaims" -}}
{{- range until 3 }}
  {{- if lookup "v1" "PersistentVolumeClaim" $.Release.Namespace (printf "journal-%s-%d" (include "doozer.name" $) .) }}true{{ end }}
{{- end }}
{{- end }}

{{/* Not empty if the nodes use TLS. Only the values or the nodes' StatefulSet can turn it off. */}}
{{- define "doozer.hasTLS" -}}
{{- if kindIs "bool" .Values.tls.enabled }}
  {{- if .Values.tls.enabled }}true{{ end }}
{{- else }}
  {{- with lookup "apps/v1" "StatefulSet" .Release.Namespace (include "doozer.name" .) }}
    {{- include "doozer.variable" (list . "DOOZERD_TLSCERT") }}
  {{- else }}true
  {{- end }}
{{- end }}
{{- end }}

{{/* Not empty if the chart sets -bootstrap-once. */}}
{{- define "doozer.bootstrapsOnce" -}}
{{- if kindIs "bool" .Values.bootstrapOnce }}
  {{- if .Values.bootstrapOnce }}true{{ end }}
{{- else if not (hasKey (.Values.settings | default dict) "bootstrap-once") }}
  {{- with lookup "apps/v1" "StatefulSet" .Release.Namespace (include "doozer.name" .) }}
    {{- if eq (include "doozer.variable" (list . "DOOZERD_BOOTSTRAP_ONCE")) "true" }}true{{ end }}
  {{- else }}true
  {{- end }}
{{- end }}
{{- end }}

{{/*
The Unix time until which a pod that starts may begin an empty cluster, or nothing. Only the installation of a new cluster
grants that, for an hour. An upgrade keeps the time only while no pod is ready, as when it corrects the image. Without a
cluster to look at, each rendering would renew the time, so there is none. Neither is there with an explicit
bootstrapOnce=true, which also guards against a tool that installs a lost release again.
*/}}
{{- define "doozer.newUntil" -}}
{{- $name := include "doozer.name" . }}
{{- if and (include "doozer.bootstrapsOnce" .) (not .Values.idle) }}
  {{- with lookup "apps/v1" "StatefulSet" .Release.Namespace $name }}
    {{- if not (dig "status" "readyReplicas" 0 .) }}
      {{- dig "data" "until" "" (lookup "v1" "ConfigMap" $.Release.Namespace (print $name "-new")) }}
    {{- end }}
  {{- else }}
    {{- if and .Release.IsInstall (not .Values.bootstrapOnce) (lookup "v1" "Secret" .Release.Namespace "") (not (include "doozer.hasClaims" .)) }}
      {{- now | dateModify "1h" | unixEpoch }}
    {{- end }}
  {{- end }}
{{- end }}
{{- end }}
