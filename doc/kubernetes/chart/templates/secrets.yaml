{{- /*
A generated Secret must never change, because a pod with other secrets or another CA cannot join.

With a cluster, each Secret is a hook that exists only while the Secret is missing. So it is no part of a release: no
upgrade, rollback or uninstallation changes it, also after an operator has replaced its values.

Without a cluster, as under Argo CD, each rendering has new values. It also has a new type, which is immutable. So the
API server refuses it if any Secret has that name, and an operator can still edit the values. Argo CD deletes a hook
before each sync, so the Secret must be none. The List around it is the hook, which --no-hooks leaves out. kubectl and
Argo CD take only the items of a List.

The argument is a list of the chart's context, the Secret's name, its type and its data.
*/ -}}
{{- define "doozer.generatedSecret" -}}
{{- $chart := first . -}}
{{- $hook := dict "helm.sh/hook" "pre-install,pre-upgrade" -}}
{{- $metadata := dict "name" (index . 1) "labels" (include "doozer.labels" $chart | fromYaml) "annotations" $hook -}}
{{- $secret := dict "apiVersion" "v1" "kind" "Secret" "metadata" $metadata "type" (index . 2) "data" (last .) -}}
{{- /* A cluster answers with a list, even an empty one. Helm lists these Secrets for its own records. */ -}}
{{- if lookup "v1" "Secret" $chart.Release.Namespace "" }}
  {{- toYaml $secret }}
{{- else }}
  {{- $_ := set $secret "type" (print "doozer/name-it-in-existingSecret-" (randAlphaNum 10)) }}
  {{- $_ = set $metadata "annotations" (dict "argocd.argoproj.io/sync-options" "Prune=false,Delete=false" "kustomize.toolkit.fluxcd.io/prune" "disabled") }}
  {{- dict "apiVersion" "v1" "kind" "List" "metadata" (dict "name" $metadata.name "annotations" $hook) "items" (list $secret) | toYaml }}
{{- end }}
{{- end }}

{{- $name := include "doozer.name" . }}
{{- if and .Values.secrets.enabled (not .Values.secrets.existingSecret) (not (lookup "v1" "Secret" .Release.Namespace $name)) }}
{{- $data := dict }}
{{- range list "DOOZER_RWSECRET" "DOOZER_ROSECRET" "DOOZER_METRICS_SECRET" }}{{ $_ := randAlphaNum 40 | b64enc | set $data . }}{{ end }}
{{ include "doozer.generatedSecret" (list . $name "Opaque" $data) }}
{{- end }}

{{- $tls := include "doozer.tlsSecret" . }}
{{- if and (include "doozer.hasTLS" $) (not .Values.tls.existingSecret) (not (lookup "v1" "Secret" .Release.Namespace $tls)) }}
{{- /* The certificate is never made again, so it names five nodes and etcd's Service in any case. */}}
{{- $hosts := list $name (print $name "-ready") (print $name "-etcd") }}
{{- range until 5 }}{{ $hosts = append $hosts (printf "%s-%d.%s" $name . $name) }}{{ end }}
{{- $names := list "localhost" }}
{{- range $hosts }}
  {{- $full := print . "." $.Release.Namespace }}
  {{- $names = concat $names (list . $full (print $full ".svc") (print $full ".svc." $.Values.clusterDomain)) }}
{{- end }}
{{- /* With a key on P-256, a handshake costs a node less than half the CPU time that RSA needs. */}}
{{- $authority := genCAWithKey (print $name "-ca") 3650 (genPrivateKey "ecdsa") }}
{{- $certificate := genSignedCertWithKey $name (list "127.0.0.1") $names 3650 $authority (genPrivateKey "ecdsa") }}
{{- $data := dict "ca.crt" (b64enc $authority.Cert) "tls.crt" (b64enc $certificate.Cert) "tls.key" (b64enc $certificate.Key) }}
---
{{ include "doozer.generatedSecret" (list . $tls "kubernetes.io/tls" $data) }}
{{- end }}
