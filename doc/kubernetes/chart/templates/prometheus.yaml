{{- /*
The operator calls the job of a PodMonitor NAMESPACE/NAME. The alerts get these names, because they need a job for each
cluster.
*/ -}}
{{- if .Values.prometheus.enabled }}
{{- $name := include "doozer.name" . }}
{{- $labels := merge (include "doozer.labels" . | fromYaml) (.Values.prometheus.labels | default dict) -}}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ $name }}
  labels: {{- toYaml $labels | nindent 4 }}
spec:
  selector:
    matchLabels: {app: {{ $name }}}
  podMetricsEndpoints:
    - port: http
      scheme: {{ include "doozer.scheme" . }}
      {{- if .Values.secrets.enabled }}
      basicAuth:
        username: {name: {{ $name }}-prometheus, key: username}
        password: {name: {{ include "doozer.secret" . | quote }}, key: {{ include "doozer.prometheusKey" . }}}
      {{- end }}
      {{- if include "doozer.hasTLS" $ }}
      tlsConfig:
        serverName: {{ $name }}-0.{{ $name }}  # all nodes have the same certificate
        ca: {secret: {name: {{ include "doozer.tlsSecret" . | quote }}, key: ca.crt}}
        {{- with .Values.prometheus.clientSecret }}
        cert: {secret: {name: {{ quote . }}, key: tls.crt}}
        keySecret: {name: {{ quote . }}, key: tls.key}
        {{- end }}
      {{- end }}
{{- if .Values.secrets.enabled }}
---
# The nodes accept any user name, but the operator reads one only from a Secret.
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}-prometheus
  labels: {{- include "doozer.labels" . | nindent 4 }}
data:
  username: {{ b64enc "prometheus" }}
{{- end }}
{{- range $part, $runs := dict "etcd" .Values.etcd.separate.enabled "backup" (include "doozer.hasBackup" .) }}
{{- if $runs }}
---
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ $name }}-{{ $part }}
  labels: {{- toYaml $labels | nindent 4 }}
spec:
  selector:
    matchLabels: {app: {{ $name }}-{{ $part }}}
  podMetricsEndpoints:
    - port: metrics
{{- end }}
{{- end }}
{{- if .Values.prometheus.alerts }}
{{- $job := print .Release.Namespace "/" $name }}
{{- $nodes := printf "job=%q" $job }}
{{- $etcd := printf "job=~\"%s(-etcd)?\"" $job }}
{{- /* The job of a backup outside the chart can also have the name in the manual. */}}
{{- $backup := printf "job=~\"doozer-backup|%s-backup\",namespace=~\"%s|\"" $job .Release.Namespace }}
{{- $alerts := .Files.Get "alerts.yml" | fromYaml }}
{{- range $alerts.groups }}
  {{- range .rules }}
    {{- $expr := .expr | replace "job=\"doozer\"" $nodes | replace "job=\"doozer-etcd\"" (printf "job=\"%s-etcd\"" $job) | replace "job=\"doozer-backup\"" $backup }}
    {{- /* Each metric gets a selector for this release. */}}
    {{- range $prefix, $selector := dict "doozerd_" $nodes "doozer_etcd_" $etcd "doozer_backup_" $backup }}
      {{- $expr = regexReplaceAll (print $prefix "\\w+") $expr (print "${0}{" $selector "}") | replace "}{" "," }}
    {{- end }}
    {{- $_ := set . "expr" $expr }}
    {{- /* An AlertmanagerConfig routes only the alerts of its own namespace. */}}
    {{- $_ = set .labels "namespace" $.Release.Namespace }}
  {{- end }}
{{- end }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ $name }}
  labels: {{- toYaml $labels | nindent 4 }}
spec: {{- toYaml $alerts | nindent 2 }}
{{- end }}
{{- end }}
