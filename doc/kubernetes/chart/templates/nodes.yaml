{{- $name := include "doozer.name" . }}
{{- $etcd := include "doozer.nodesServeEtcd" . }}
{{- $settings := .Values.settings | default dict }}
{{- /* Without appProtocol, a service mesh takes the protocol from the port's name, and parses TLS as plain HTTP. */}}
{{- $httpPort := printf "{name: http, port: 8080%s}" (empty (include "doozer.hasTLS" .) | ternary "" ", appProtocol: https") -}}
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  labels: {{- include "doozer.labels" . | nindent 4 }}
spec:
  clusterIP: None                 # each pod has a name of its own, as in {{ $name }}-0.{{ $name }}
  publishNotReadyAddresses: true  # nodes have to find each other before they are ready
  selector: {app: {{ $name }}}
  ports:
    - {name: doozer, port: 8046}
    - {{ $httpPort }}
    {{- if $etcd }}
    - {name: etcd, port: 2379}
    {{- end }}
---
apiVersion: v1
kind: Service
metadata:
  # one stable address for clients, which leads only to ready pods
  name: {{ $name }}-ready
  {{ include "doozer.clientService" (list . .Values.service) }}
  selector: {app: {{ $name }}}
  ports:
    - {name: doozer, port: 8046}
    - {{ $httpPort }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $name }}
  labels: {{- include "doozer.labels" . | nindent 4 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app: {{ $name }}}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  labels: {{- include "doozer.labels" . | nindent 4 }}
spec:
  serviceName: {{ $name }}
  replicas: {{ .Values.replicaCount }}
  podManagementPolicy: Parallel  # a new cluster begins when all of its nodes are there
  selector:
    matchLabels: {app: {{ $name }}}
  template:
    metadata: {{- include "doozer.podMetadata" (list . $name) | nindent 6 }}
    spec:
      terminationGracePeriodSeconds: {{ add (include "doozer.stopDelaySeconds" .) (.Values.drainSeconds | default 60) 650 }}  # more than -drain, and 10 minutes for a node that copies the tree
      {{- include "doozer.podSpec" . | nindent 6 }}
        {{- with .Values.etcd.caSecret }}
        - name: etcd-ca
          secret: {secretName: {{ quote . }}, items: [{key: ca.crt, path: ca.crt}]}
        {{- end }}
      affinity: {{- include "doozer.affinity" . | nindent 8 }}
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: {{ eq .Values.spread.zones "required" | ternary "DoNotSchedule" "ScheduleAnyway" }}
          labelSelector:
            matchLabels: {app: {{ $name }}}
      containers:
        - name: doozerd
          image: {{ include "doozer.image" . }}
          {{- include "doozer.container" . | nindent 10 }}
          {{- if .Values.idle }}
          args: [-idle]
          {{- end }}
          env:
            - name: POD
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
            {{- with .Values.extraEnvVars }}{{ toYaml . | nindent 12 }}{{ end }}
            - {name: DOOZERD_L, value: ":8046"}
            {{- if not (hasKey $settings "advertise") }}
            - {name: DOOZERD_ADVERTISE, value: "$(POD).{{ $name }}:8046"}
            {{- end }}
            - {name: DOOZERD_A, value: {{ include "doozer.addresses" . | quote }}}
            - {name: DOOZERD_MEMBERS, value: {{ quote .Values.replicaCount }}}
            - {name: DOOZERD_RECOVER, value: /journal}
            - {name: DOOZERD_HOSTS, value: {{ include "doozer.hosts" . | quote }}}
            {{- with .Values.drainSeconds }}
            - {name: DOOZERD_DRAIN, value: {{ quote . }}}
            {{- end }}
            {{- if include "doozer.bootstrapsOnce" . }}
            - {name: DOOZERD_BOOTSTRAP_ONCE, value: "true"}
            {{- if not .Values.bootstrapOnce }}
            - name: DOOZERD_MAY_BOOTSTRAP_UNTIL
              valueFrom: {configMapKeyRef: {name: {{ $name }}-new, key: until, optional: true}}
            {{- end }}
            {{- end }}
            {{- if include "doozer.hasTLS" $ }}
            - {name: DOOZERD_TLSCERT, value: /tls/tls.crt}
            - {name: DOOZERD_TLSKEY, value: /tls/tls.key}
            - {name: DOOZERD_TLSCA, value: /tls/ca.crt}
            {{- end }}
            {{- if .Values.tls.clients }}
            - {name: DOOZERD_TLSCLIENTS, value: "true"}
            {{- end }}
            {{- if $etcd }}
            - {name: DOOZERD_ETCD, value: ":2379"}
            - {name: DOOZERD_ETCDFLAGS, value: {{ prepend (.Values.etcd.flags | default list) (print "-advertise=" (include "doozer.etcdURL" .)) | join " " | quote }}}
            {{- end }}
            {{- if .Values.etcd.caSecret }}
            - {name: DOOZERD_ETCDCA, value: /etcd-ca/ca.crt}
            {{- end }}
            {{- if .Values.etcd.certificates }}
            - {name: DOOZERD_ETCDCERTS, value: "true"}
            {{- end }}
            {{- range $flag, $value := omit $settings "hosts" }}
            {{- /* toJson, because Helm would write a million as 1e+06. */}}
            - {name: DOOZERD_{{ upper $flag | replace "-" "_" }}, value: {{ kindIs "string" $value | ternary $value (toJson $value) | quote }}}
            {{- end }}
            {{- with include "doozer.clientEnv" . | trim }}{{ nindent 12 . }}{{ end }}
          ports:
            - {name: doozer, containerPort: 8046}
            - {name: http, containerPort: 8080}
            {{- if $etcd }}
            - {name: etcd, containerPort: 2379}
            {{- end }}
          {{- with .Values.resources }}
          resources: {{- toYaml . | nindent 12 }}
          {{- end }}
          {{- with include "doozer.stopDelay" . }}{{ nindent 10 . }}{{ end }}
          readinessProbe:
            {{- /* An upgrade that leaves too little memory, or breaks etcd's port, stops at the first pod. */}}
            httpGet: {path: "/readyz?links&memory{{ if $etcd }}&etcd{{ end }}", port: http, scheme: {{ include "doozer.scheme" . | upper }}}
            {{- /* minReadySeconds is no substitute: before 1.34, Kubernetes ignores it with the policy Parallel, and 1.37 deletes all old pods at once while it runs. */}}
            initialDelaySeconds: 35  # clients' DNS caches keep a pod's old address for 30 s
            periodSeconds: 2
            timeoutSeconds: 2
          livenessProbe:  # patient, because a restart does not help a node that lacks processor time
            {{- if include "doozer.keepsExecProbe" . }}
            exec: {command: [doozerd, -alive]}
            {{- else }}
            httpGet: {path: /livez, port: http, scheme: {{ include "doozer.scheme" . | upper }}}
            {{- end }}
            periodSeconds: 10
            timeoutSeconds: 10
            failureThreshold: 12
            {{- /*
            An idle pod fails the probe, and a restart would end a restore. The plain manifests lack this field, so kubectl
            does not own it after an adoption.
            */}}
            {{- if .Values.idle }}
            initialDelaySeconds: 1000000
            {{- end }}
            terminationGracePeriodSeconds: 10  # a frozen node cannot hand over its work
          volumeMounts:
            - {name: journal, mountPath: /journal}
            {{- if .Values.etcd.caSecret }}
            - {name: etcd-ca, mountPath: /etcd-ca, readOnly: true}
            {{- end }}
            {{- include "doozer.volumeMounts" . | nindent 12 }}
  volumeClaimTemplates:
    - metadata:
        name: journal
      spec:
        accessModes: [ReadWriteOnce]
        {{- with include "doozer.storageClass" (list . $name .Values.persistence.storageClass) }}
        {{ . }}
        {{- end }}
        resources:
          requests: {storage: {{ .Values.persistence.size }}}
