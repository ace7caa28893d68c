{{- $name := include "doozer.name" . }}
{{- $etcd := include "doozer.nodesServeEtcd" . }}
{{- $settings := .Values.settings | default dict -}}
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
    - {name: http, port: 8080}
    {{- if $etcd }}
    - {name: etcd, port: 2379}
    {{- end }}
---
apiVersion: v1
kind: Service
metadata:
  # one stable address for clients, which leads only to ready pods
  name: {{ $name }}-ready
  labels: {{- include "doozer.labels" . | nindent 4 }}
spec:
  selector: {app: {{ $name }}}
  ports:
    - {name: doozer, port: 8046}
    - {name: http, port: 8080}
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
  {{- if semverCompare ">=1.23.0-0" .Capabilities.KubeVersion.Version }}
  minReadySeconds: 35  # clients' DNS caches keep a pod's old address for 30 s
  {{- end }}
  selector:
    matchLabels: {app: {{ $name }}}
  template:
    metadata: {{- include "doozer.podMetadata" (list . $name) | nindent 6 }}
    spec:
      terminationGracePeriodSeconds: {{ add .Values.drainSeconds 650 }}  # more than -drain, and 10 minutes for a node that copies the tree
      {{- include "doozer.podSpec" . | nindent 6 }}
      affinity:
        podAntiAffinity:
          {{- if eq .Values.spread.machines "required" }}
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {app: {{ $name }}}
          {{- else }}
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {app: {{ $name }}}
          {{- end }}
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: {{ eq .Values.spread.zones "required" | ternary "DoNotSchedule" "ScheduleAnyway" }}
          labelSelector:
            matchLabels: {app: {{ $name }}}
      containers:
        - name: doozerd
          image: {{ .Values.image.repository }}:{{ .Values.image.tag }}{{ if $etcd }}-etcd{{ end }}
          {{- include "doozer.container" . | nindent 10 }}
          env:
            - name: POD
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
            - {name: DOOZERD_L, value: ":8046"}
            {{- if not (hasKey $settings "advertise") }}
            - {name: DOOZERD_ADVERTISE, value: "$(POD).{{ $name }}:8046"}
            {{- end }}
            - {name: DOOZERD_A, value: {{ include "doozer.addresses" . | quote }}}
            - {name: DOOZERD_MEMBERS, value: {{ quote .Values.replicaCount }}}
            - {name: DOOZERD_RECOVER, value: /journal}
            - {name: DOOZERD_HOSTS, value: {{ include "doozer.hosts" . | quote }}}
            - {name: DOOZERD_DRAIN, value: {{ quote .Values.drainSeconds }}}
            {{- if .Values.tls.enabled }}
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
          readinessProbe:
            {{- /* With ?etcd, an upgrade that breaks etcd's port stops at the first pod. */}}
            httpGet: {path: "/readyz?links{{ if $etcd }}&etcd{{ end }}", port: http, scheme: {{ include "doozer.scheme" . | upper }}}
            periodSeconds: 2
            timeoutSeconds: 2
          livenessProbe:
            exec: {command: [doozerd, -alive]}
            periodSeconds: 10
            timeoutSeconds: 5
          volumeMounts:
            - {name: journal, mountPath: /journal}
            {{- include "doozer.volumeMounts" . | nindent 12 }}
  volumeClaimTemplates:
    - metadata:
        name: journal
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.persistence.storageClass }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests: {storage: {{ .Values.persistence.size }}}
