{{- /*
Each Secret is a hook that exists only while the Secret is missing. So it is no part of a release: no upgrade, rollback
or uninstallation changes it, also after an operator has replaced its values.
*/ -}}
{{- $name := include "doozer.name" . }}
{{- if and .Values.secrets.enabled (not .Values.secrets.existingSecret) (not (lookup "v1" "Secret" .Release.Namespace $name)) }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  labels: {{- include "doozer.labels" . | nindent 4 }}
  annotations: {helm.sh/hook: "pre-install,pre-upgrade"}
data:
  DOOZER_RWSECRET: {{ randAlphaNum 40 | b64enc }}
  DOOZER_ROSECRET: {{ randAlphaNum 40 | b64enc }}
  DOOZER_METRICS_SECRET: {{ randAlphaNum 40 | b64enc }}
{{- end }}

{{- $tls := include "doozer.tlsSecret" . }}
{{- if and .Values.tls.enabled (not .Values.tls.existingSecret) (not (lookup "v1" "Secret" .Release.Namespace $tls)) }}
{{- /* The certificate is never made again, so it names five nodes and etcd's Service in any case. */}}
{{- $hosts := list $name (print $name "-ready") (print $name "-etcd") }}
{{- range until 5 }}{{ $hosts = append $hosts (printf "%s-%d.%s" $name . $name) }}{{ end }}
{{- $names := list "localhost" }}
{{- range $hosts }}
  {{- $full := print . "." $.Release.Namespace }}
  {{- $names = concat $names (list . $full (print $full ".svc") (print $full ".svc." $.Values.clusterDomain)) }}
{{- end }}
{{- $authority := genCA (print $name "-ca") 3650 }}
{{- $certificate := genSignedCert $name (list "127.0.0.1") $names 3650 $authority }}
---
apiVersion: v1
kind: Secret
type: kubernetes.io/tls
metadata:
  name: {{ $tls }}
  labels: {{- include "doozer.labels" . | nindent 4 }}
  annotations: {helm.sh/hook: "pre-install,pre-upgrade"}
data:
  ca.crt: {{ b64enc $authority.Cert }}
  tls.crt: {{ b64enc $certificate.Cert }}
  tls.key: {{ b64enc $certificate.Key }}
{{- end }}
