{{/* The name of the StatefulSet and of its Service. Other names begin with it. */}}
{{- define "doozer.name" -}}
{{- .Values.fullnameOverride | default (contains "doozer" .Release.Name | ternary .Release.Name (print .Release.Name "-doozer")) -}}
{{- end }}

{{/* The Secret with the secrets for writes and for reads. */}}
{{- define "doozer.secret" -}}
{{- .Values.secrets.existingSecret | default (include "doozer.name" .) -}}
{{- end }}

{{/* The key of that Secret with Prometheus' password. A Secret from an older chart has none for metrics. */}}
{{- define "doozer.prometheusKey" -}}
{{- $secret := lookup "v1" "Secret" .Release.Namespace (include "doozer.secret" .) -}}
{{- $isNew := not (or $secret .Values.secrets.existingSecret) -}}
{{- $hasKey := or $isNew (hasKey ($secret.data | default dict) "DOOZER_METRICS_SECRET") -}}
{{- .Values.prometheus.secretKey | default (ternary "DOOZER_METRICS_SECRET" "DOOZER_ROSECRET" $hasKey) -}}
{{- end }}

{{/*
The names in HTTP requests. A node also accepts each with a private domain, such as .prod.svc.cluster.local.
The namespace has to be named, because prod, dev and app are also public domains. Manifests that were rendered without
one can be applied to any.
*/}}
{{- define "doozer.hosts" -}}
{{- $name := include "doozer.name" . -}}
{{- $namespace := eq .Release.Namespace "default" | ternary "$(NAMESPACE)" .Release.Namespace -}}
{{- $name }},$(POD).{{ $name }},{{ $name }}.{{ $namespace }},$(POD).{{ $name }}.{{ $namespace }},{{ $name }}-ready,{{ $name }}-ready.{{ $namespace }}
{{- if ne .Values.clusterDomain "cluster.local" }}
{{- $full := printf "%s.%s.svc.%s" $name .Release.Namespace .Values.clusterDomain }},{{ $full }},$(POD).{{ $full }}
{{- printf ",%s-ready.%s.svc.%s" $name .Release.Namespace .Values.clusterDomain }}
{{- end }}
{{- with get (.Values.settings | default dict) "hosts" }},{{ . }}{{ end -}}
{{- end }}

{{/* The Secret with the certificate. */}}
{{- define "doozer.tlsSecret" -}}
{{- .Values.tls.existingSecret | default (print (include "doozer.name" .) "-tls") -}}
{{- end }}

{{/* The addresses of all nodes, with commas between them. */}}
{{- define "doozer.addresses" -}}
{{- $name := include "doozer.name" . -}}
{{- range $i := until (int .Values.replicaCount) }}{{ if $i }},{{ end }}{{ $name }}-{{ $i }}.{{ $name }}:8046{{ end -}}
{{- end }}

{{/* Not empty if the nodes run doozer-etcd themselves. */}}
{{- define "doozer.nodesServeEtcd" -}}
{{- if and .Values.etcd.enabled (not .Values.etcd.separate.enabled) }}true{{ end -}}
{{- end }}

{{/* Not empty if the chart runs a backup. With --reuse-values, an older release has no such values. */}}
{{- define "doozer.hasBackup" -}}
{{- if (.Values.backup).enabled }}true{{ end -}}
{{- end }}

{{/* The tag of all images. Helm would write the number 20270103 from a file as 2.0270103e+07. */}}
{{- define "doozer.tag" -}}
{{- kindIs "string" .Values.image.tag | ternary .Values.image.tag (int64 .Values.image.tag) -}}
{{- end }}

{{/* The image of the nodes and the backup. */}}
{{- define "doozer.image" -}}
{{- include "doozer.repository" (list . .Values.image.repository) }}:{{ include "doozer.tag" . }}
{{- if include "doozer.nodesServeEtcd" . }}-etcd{{ end }}
{{- with .Values.image.digest }}@{{ . }}{{ end -}}
{{- end }}

{{/* The global values of a parent chart that count here, as YAML. */}}
{{- define "doozer.global" -}}
{{- if not .Values.ignoreGlobal }}{{ toYaml (.Values.global | default dict) }}{{ end -}}
{{- end }}

{{/*
A repository in global.imageRegistry, if that is set. The argument is a list of the chart's context and the repository.
As for a container runtime, its first part is a registry if it has a dot or a port, or is localhost.
*/}}
{{- define "doozer.repository" -}}
{{- $registry := (include "doozer.global" (first .) | fromYaml).imageRegistry | default "" | trimSuffix "/" -}}
{{- if or (not $registry) (hasPrefix (print $registry "/") (last .)) }}{{ last . }}
{{- else }}{{ $registry }}/{{ regexReplaceAll "^(localhost|[^/]*[.:][^/]*)/" (last .) "" }}
{{- end -}}
{{- end }}

{{/*
The field storageClassName of a StatefulSet's claims, if they have one. The argument is a list of the chart's context, the
StatefulSet's name, and the class in the chart's own values. Claim templates are immutable, so a global class counts only
for a new StatefulSet. As in other charts, the global class "-" asks for volumes without a class.
*/}}
{{- define "doozer.storageClass" -}}
{{- $global := include "doozer.global" (first .) | fromYaml -}}
{{- $class := $global.storageClass | default "" -}}
{{- with lookup "apps/v1" "StatefulSet" (first .).Release.Namespace (index . 1) }}
  {{- with .spec.volumeClaimTemplates }}
    {{- $claim := (first .).spec }}
    {{- $class = hasKey $claim "storageClassName" | ternary ($claim.storageClassName | default "-") "" }}
  {{- end }}
{{- end }}
{{- with last . | default $class }}storageClassName: {{ eq . "-" | ternary "" . | quote }}{{ end -}}
{{- end }}

{{/* The pods' service account, or nothing for the namespace's default. */}}
{{- define "doozer.serviceAccount" -}}
{{- with .Values.serviceAccount }}{{ if .name }}{{ .name }}{{ else if .create }}{{ include "doozer.name" $ }}{{ end }}{{ end -}}
{{- end }}

{{/*
The metadata after the name, and the start of the spec, of a Service for clients. The argument is a list of the chart's
context and the Service's values.
*/}}
{{- define "doozer.clientService" -}}
{{- $service := last . | default dict -}}
labels: {{- include "doozer.labels" (first .) | nindent 4 }}
  {{- with $service.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  {{- if ne ($service.type | default "ClusterIP") "ClusterIP" }}
  type: {{ $service.type }}
  {{- end }}
  {{- with $service.loadBalancerSourceRanges }}
  loadBalancerSourceRanges: {{ toJson . }}
  {{- end }}
{{- end }}

{{- define "doozer.scheme" -}}
{{- if include "doozer.hasTLS" $ }}https{{ else }}http{{ end -}}
{{- end }}

{{/* The URL of etcd's API, for all namespaces. */}}
{{- define "doozer.etcdURL" -}}
{{- .Values.etcd.advertise | default (printf "%s://%s-etcd.%s.svc.%s:2379" (include "doozer.scheme" .) (include "doozer.name" .) .Release.Namespace .Values.clusterDomain) -}}
{{- end }}

{{- define "doozer.labels" -}}
app.kubernetes.io/name: doozer
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}
