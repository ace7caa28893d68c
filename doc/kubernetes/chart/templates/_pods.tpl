{{/* The parts that the pods of nodes, of the backup and of a separate doozer-etcd have in common. */}}

{{/* The metadata of a pod. The argument is a list of the chart's context and the label "app". */}}
{{- define "doozer.podMetadata" -}}
{{- $values := (first .).Values -}}
labels:
  app: {{ last . }}
  {{- with $values.podLabels }}{{ toYaml . | nindent 2 }}{{ end }}
{{- with $values.podAnnotations }}
annotations: {{- toYaml . | nindent 2 }}
{{- end }}
{{- end }}

{{/* This ends with the list of volumes, which the caller can continue. */}}
{{- define "doozer.podSpec" -}}
automountServiceAccountToken: {{ (.Values.serviceAccount).automountServiceAccountToken | default false }}
{{- with include "doozer.serviceAccount" . }}
serviceAccountName: {{ quote . }}
{{- end }}
enableServiceLinks: false  # the variables of Services could be taken for settings
{{- with .Values.podSecurityContext }}
securityContext: {{- toYaml . | nindent 2 }}
{{- end }}
{{- with .Values.priorityClassName }}
priorityClassName: {{ quote . }}
{{- end }}
{{- with .Values.nodeSelector }}
nodeSelector: {{- toYaml . | nindent 2 }}
{{- end }}
{{- with .Values.tolerations }}
tolerations: {{- toYaml . | nindent 2 }}
{{- end }}
{{- $pullSecrets := .Values.image.pullSecrets | default list }}
{{- /* A pod with any pull secret loses those of its service account, so the global ones come only with their registry. */}}
{{- $global := include "doozer.global" . | fromYaml }}
{{- range ternary (list) ($global.imagePullSecrets | default list) (empty $global.imageRegistry) }}
  {{- $name := . }}
  {{- if kindIs "map" . }}{{ $name = .name }}{{ end }}
  {{- $pullSecrets = append $pullSecrets $name | uniq }}
{{- end }}
{{- with $pullSecrets }}
imagePullSecrets:
  {{- range . }}
  - name: {{ quote . }}
  {{- end }}
{{- end }}
volumes:
  - {name: tmp, emptyDir: {}}
  {{- if include "doozer.hasTLS" $ }}
  - name: tls
    secret:
      secretName: {{ include "doozer.tlsSecret" . | quote }}
      defaultMode: 288  # 0440: the pod's group reads the key
      items: [{key: tls.crt, path: tls.crt}, {key: tls.key, path: tls.key}, {key: ca.crt, path: ca.crt}]
  {{- end }}
{{- end }}

{{/* The nodes' affinity: the operator's terms, and the one that spreads the nodes over machines. */}}
{{- define "doozer.affinity" -}}
{{- $term := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" (dict "matchLabels" (dict "app" (include "doozer.name" .))) -}}
{{- if eq .Values.spread.machines "preferred" }}{{ $term = dict "weight" 100 "podAffinityTerm" $term }}{{ end -}}
{{- $kind := print .Values.spread.machines "DuringSchedulingIgnoredDuringExecution" -}}
{{- $affinity := .Values.affinity | default dict | deepCopy -}}
{{- $apart := $affinity.podAntiAffinity | default dict -}}
{{- $_ := prepend (get $apart $kind | default list) $term | set $apart $kind -}}
{{- set $affinity "podAntiAffinity" $apart | toYaml -}}
{{- end }}

{{- define "doozer.container" -}}
imagePullPolicy: {{ .Values.image.pullPolicy }}
securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
{{- if .Values.secrets.enabled }}
envFrom:  # DOOZER_RWSECRET and DOOZER_ROSECRET, and the old ones during a change
  - secretRef: {name: {{ include "doozer.secret" . | quote }}{{ if .Values.secrets.optional }}, optional: true{{ end }}}
{{- end }}
{{- end }}

{{/*
A server ends faster than kube-proxy learns of that, and new connections to its address would get no answer. So the
container keeps serving for a while.
*/}}
{{- define "doozer.stopDelay" -}}
{{- $seconds := include "doozer.stopDelaySeconds" . | int -}}
{{- if and $seconds (semverCompare ">=1.30.0-0" .Capabilities.KubeVersion.Version) -}}
lifecycle: {preStop: {sleep: {seconds: {{ $seconds }}}}}
{{- end }}
{{- end }}

{{/* With --reuse-values, an older release lacks this value. */}}
{{- define "doozer.stopDelaySeconds" -}}
{{- hasKey .Values "stopDelaySeconds" | ternary .Values.stopDelaySeconds 5 -}}
{{- end }}

{{- define "doozer.volumeMounts" -}}
- {name: tmp, mountPath: /tmp}
{{- if include "doozer.hasTLS" $ }}
- {name: tls, mountPath: /tls, readOnly: true}
{{- end }}
{{- end }}

{{/*
The variables of every program that is a client of the cluster. envFrom has the secrets, too, but it accepts a Secret
with other keys, and the cluster would be open then.
*/}}
{{- define "doozer.clientEnv" -}}
{{- if and .Values.secrets.enabled (not .Values.secrets.optional) }}
{{- range list "DOOZER_RWSECRET" "DOOZER_ROSECRET" }}
- name: {{ . }}
  valueFrom: {secretKeyRef: {name: {{ include "doozer.secret" $ | quote }}, key: {{ . }}}}
{{- end }}
{{- end }}
{{- if include "doozer.hasTLS" $ }}
- {name: DOOZER_TLSCA, value: /tls/ca.crt}
{{- end }}
{{- if .Values.tls.clients }}
- {name: DOOZER_TLSCERT, value: /tls/tls.crt}
- {name: DOOZER_TLSKEY, value: /tls/tls.key}
{{- end }}
{{- end }}

{{/*
Not empty if another tool has applied an older manifest, whose liveness probe is a command. Helm cannot remove a field
that such a tool owns, and a probe can have only one kind.
*/}}
{{- define "doozer.keepsExecProbe" -}}
{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace (include "doozer.name" .) }}
  {{- range .metadata.managedFields }}
    {{- if and (not (hasPrefix "helm" .manager)) (regexMatch "\"f:livenessProbe\":{(\".\":{},)?\"f:exec\"" (toJson .fieldsV1)) }}true{{ end }}
  {{- end }}
{{- end }}
{{- end }}
