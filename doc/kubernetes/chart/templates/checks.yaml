{{- /* The rules for values that values.schema.json cannot state, or only with an unclear error. This makes no object. */ -}}
{{- $name := include "doozer.name" . }}
{{- $v := .Values }}
{{- $hasTLS := include "doozer.hasTLS" . }}

{{- /* A guess would lock out the clients of a cluster without TLS, or leave a new cluster without it. */}}
{{- if not (or (kindIs "bool" $v.tls.enabled) $v.tls.existingSecret (lookup "apps/v1" "StatefulSet" .Release.Namespace $name)) }}
  {{- $choice := "set it to true for a new cluster or one with TLS, and to false for one that runs without TLS" }}
  {{- if not (lookup "v1" "Secret" .Release.Namespace "") }}
    {{- fail (print "tls.enabled is not set, and this rendering cannot see whether the cluster exists: " $choice) }}
  {{- else if and (include "doozer.hasClaims" .) (not (lookup "v1" "Secret" .Release.Namespace (include "doozer.tlsSecret" .))) }}
    {{- fail (printf "tls.enabled is not set, and the claims journal-%s-* of an earlier installation do not say whether it had TLS: %s" $name $choice) }}
  {{- end }}
{{- end }}

{{- /* Other charts have a policy by default, so their values omit the switch. A switch that is set to false is deliberate. */}}
{{- $network := $v.networkPolicy | default dict }}

{{- /* Kubernetes adds 11 characters for a label of the pods, and a label has 63 at most. */}}
{{- if not (regexMatch "^[a-z]([a-z0-9-]{0,50}[a-z0-9])?$" $name) }}
  {{- fail (printf "%q cannot be the name of the objects: set fullnameOverride to at most 52 small letters, digits and hyphens, with a letter first" $name) }}
{{- end }}

{{- if not (kindIs "string" (print "name: " $name | fromYaml).name) }}
  {{- fail (printf "YAML does not read %s as a name: choose another fullnameOverride" $name) }}
{{- end }}

{{- range list
  (list $v.secrets.existingSecret $v.secrets.enabled "secrets.existingSecret needs secrets.enabled")
  (list $v.secrets.optional $v.secrets.existingSecret "secrets.optional needs secrets.existingSecret")
  (list $v.tls.existingSecret $hasTLS "tls.existingSecret needs tls.enabled")
  (list $v.tls.clients $v.tls.existingSecret "tls.clients needs tls.existingSecret: the chart's own CA cannot sign for clients, because its key is not kept")
  (list $v.etcd.certificates $v.tls.clients "etcd.certificates needs tls.clients")
  (list $v.etcd.certificates (include "doozer.nodesServeEtcd" .) "etcd.certificates needs etcd.enabled, without etcd.separate.enabled")
  (list $v.etcd.caSecret (and $hasTLS $v.secrets.enabled) "etcd.caSecret needs tls.enabled and secrets.enabled")
  (list $v.etcd.caSecret (include "doozer.nodesServeEtcd" .) "etcd.caSecret needs etcd.enabled, without etcd.separate.enabled")
  (list $v.etcd.caSecret (not (hasKey ($v.settings | default dict) "etcdca")) "etcd.caSecret replaces settings.etcdca: remove that")
  (list $v.bootstrapOnce (not (hasKey ($v.settings | default dict) "bootstrap-once")) "bootstrapOnce replaces settings.bootstrap-once: remove that")
  (list (include "doozer.hasBackup" .) (le (len $name) 45) "backup.enabled needs a name of at most 45 characters")
  (list $v.etcd.separate.enabled $v.etcd.enabled "etcd.separate.enabled needs etcd.enabled")
  (list (not $v.etcd.separate.login) $v.etcd.separate.enabled "etcd.separate.login=false needs etcd.separate.enabled")
  (list (and $v.image.digest $v.etcd.separate.enabled) $v.etcd.separate.digest "image.digest with etcd.separate.enabled needs etcd.separate.digest")
  (list ($v.serviceAccount).annotations ($v.serviceAccount).create "serviceAccount.annotations needs serviceAccount.create")
  (list ($v.service).loadBalancerSourceRanges (eq (toString ($v.service).type) "LoadBalancer") "service.loadBalancerSourceRanges needs service.type=LoadBalancer")
  (list ($v.etcd.service).loadBalancerSourceRanges (eq (toString ($v.etcd.service).type) "LoadBalancer") "etcd.service.loadBalancerSourceRanges needs etcd.service.type=LoadBalancer")
  (list (not (dig "allowExternal" true $network)) (hasKey $network "enabled") "networkPolicy.allowExternal=false needs networkPolicy.enabled=true: without a policy, every pod can connect")
  (list $network.extraIngress (hasKey $network "enabled") "networkPolicy.extraIngress needs networkPolicy.enabled=true: without a policy, every pod can connect")
  (list (and $v.prometheus.enabled $v.tls.clients) $v.prometheus.clientSecret "prometheus.enabled with tls.clients needs prometheus.clientSecret")
}}
  {{- if and (index . 0) (not (index . 1)) }}{{ fail (index . 2) }}{{ end }}
{{- end }}

{{- if hasKey ($v.podLabels | default dict) "app" }}
  {{- fail "podLabels.app: the chart selects its pods by this label. Choose another one" }}
{{- end }}

{{- /* Of two variables with one name, the chart's would win. Settings have the checks below. */}}
{{- range concat ($v.extraEnvVars | default list) (($v.backup).extraEnvVars | default list) ($v.etcd.separate.extraEnvVars | default list) }}
  {{- if hasPrefix "DOOZERD_" .name }}
    {{- fail (printf "extraEnvVars: %s is a flag of doozerd. Use settings, where $(NAME) stands for another variable" .name) }}
  {{- else if regexMatch "^(POD|NAMESPACE|DOOZER_(URI|R[WO]SECRET|TLS(CA|CERT|KEY)))$" .name }}
    {{- fail (printf "extraEnvVars: the chart sets %s" .name) }}
  {{- end }}
{{- end }}

{{- /* These settings replace the chart's own. They pass if they fit its volume, ports and pods. */}}
{{- $fitting := dict "data-dir" "^/journal(/|$)" "listen" ":8046$" "http" ":8080$" "peers" (print $name "-[0-4]") }}
{{- range $flag, $instead := dict
  "a" "replicaCount" "members" "replicaCount" "drain" "drainSeconds" "recover" "persistence" "l" "" "w" ""
  "peers" "replicaCount" "data-dir" "persistence" "listen" "" "http" ""
  "etcd" "etcd.enabled" "etcdcerts" "etcd.caSecret" "etcdflags" "etcd.flags"
  "tlscert" "tls" "tlskey" "tls" "tlsca" "tls" "tlsclients" "tls.clients"
}}
  {{- $settings := $v.settings | default dict }}
  {{- $fits := and (hasKey $fitting $flag) (regexMatch (get $fitting $flag) (get $settings $flag | toString)) }}
  {{- if and (hasKey $settings $flag) (not $fits) }}
    {{- fail (printf "settings.%s: the chart sets this flag%s" $flag (empty $instead | ternary "" (print ". Use " $instead))) }}
  {{- end }}
{{- end }}

{{- /* Pods that disappear keep their slots. With three of five members left, the next restart would stop all writes. */}}
{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace $name }}
  {{- if ne (int .spec.replicas) (int $v.replicaCount) }}
    {{- fail (printf "replicaCount is %d, but the StatefulSet %s has %d pods. Change the members first: doozer help doc/kubernetes-runbook.md#change-the-number-of-nodes" (int $v.replicaCount) $name (int .spec.replicas)) }}
  {{- end }}

  {{- /*
  With podManagementPolicy Parallel, Kubernetes replaces a pod even while another one is down. An upgrade that has stopped
  at its first pod may be repaired, because the next one begins with the same pod. policy.yaml has the same rule.
  */}}
  {{- $ready := dig "status" "readyReplicas" 0 . | int }}
  {{- $inUpgrade := ne (dig "status" "currentRevision" "" .) (dig "status" "updateRevision" "" .) }}
  {{- $atFirstPod := and $inUpgrade (eq (dig "status" "updatedReplicas" 0 . | int) 1) (eq (add1 $ready) (int64 .spec.replicas)) }}
  {{- $allowed := eq (dig "metadata" "annotations" "doozer/allow-outage" "" .) (toString .metadata.generation) }}
  {{- if and (eq $ready (div .spec.replicas 2 | add1 | int)) (not $atFirstPod) (not $allowed) }}
    {{- fail (printf "only %d of %d pods are ready, so replacing one would stop all writes. Repair the others first. To accept the outage once: kubectl -n %s annotate --overwrite statefulset %s doozer/allow-outage=%v" $ready (int .spec.replicas) $.Release.Namespace $name .metadata.generation) }}
  {{- end }}
{{- else }}
  {{- /* The claims outlive a release, and with them the members. */}}
  {{- range untilStep (int $v.replicaCount) 5 1 }}
    {{- with lookup "v1" "PersistentVolumeClaim" $.Release.Namespace (printf "journal-%s-%d" $name .) }}
      {{- fail (printf "replicaCount is %d, but the claim %s is from a cluster of five. Set replicaCount=5, or delete the claim if its member was removed: doozer help doc/kubernetes-runbook.md#change-the-number-of-nodes" (int $v.replicaCount) .metadata.name) }}
    {{- end }}
  {{- end }}
{{- end }}

{{- /* An empty secret counts as none, and would leave the cluster open. */}}
{{- if and $v.secrets.enabled (not $v.secrets.optional) }}
  {{- with $secret := lookup "v1" "Secret" .Release.Namespace (include "doozer.secret" .) }}
    {{- range list "DOOZER_RWSECRET" "DOOZER_ROSECRET" }}
      {{- if not (get ($secret.data | default dict) .) }}
        {{- fail (printf "the Secret %s has no value for %s: add one, or name another Secret in secrets.existingSecret" $secret.metadata.name .) }}
      {{- end }}
    {{- end }}
  {{- end }}
{{- end }}
