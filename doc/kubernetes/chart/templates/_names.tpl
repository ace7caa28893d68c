{{/* The name of the StatefulSet and of its Service. Other names begin with it. */}}
{{- define "doozer.name" -}}
{{- .Values.fullnameOverride | default (contains "doozer" .Release.Name | ternary .Release.Name (print .Release.Name "-doozer")) -}}
{{- end }}

{{/* The Secret with the secrets for writes and for reads. */}}
{{- define "doozer.secret" -}}
{{- .Values.secrets.existingSecret | default (include "doozer.name" .) -}}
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

{{- define "doozer.scheme" -}}
{{- if .Values.tls.enabled }}https{{ else }}http{{ end -}}
{{- end }}

{{/* The URL of etcd's API, for all namespaces. */}}
{{- define "doozer.etcdURL" -}}
{{- .Values.etcd.advertise | default (printf "%s://%s-etcd.%s.svc.%s:2379" (include "doozer.scheme" .) (include "doozer.name" .) .Release.Namespace .Values.clusterDomain) -}}
{{- end }}

{{- define "doozer.labels" -}}
app.kubernetes.io/name: doozer
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}
