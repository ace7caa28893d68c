{{- if .Values.etcd.enabled }}
{{- $name := print (include "doozer.name" .) "-etcd" }}
{{- $separate := .Values.etcd.separate -}}
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  {{ include "doozer.clientService" (list . .Values.etcd.service) }}
  selector: {app: {{ if $separate.enabled }}{{ $name }}{{ else }}{{ include "doozer.name" . }}{{ end }}}
  ports:
    - {name: etcd, port: 2379}
{{- if $separate.enabled }}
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
kind: Deployment
metadata:
  name: {{ $name }}
  labels: {{- include "doozer.labels" . | nindent 4 }}
spec:
  replicas: {{ $separate.replicaCount }}
  selector:
    matchLabels: {app: {{ $name }}}
  template:
    metadata: {{- include "doozer.podMetadata" (list . $name) | nindent 6 }}
    spec:
      {{- include "doozer.podSpec" . | nindent 6 }}
      {{- with (.Values.affinity).nodeAffinity }}
      affinity:
        nodeAffinity: {{- toYaml . | nindent 10 }}
      {{- end }}
      topologySpreadConstraints:
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {app: {{ $name }}}
      containers:
        - name: doozer-etcd  # it can also be a sidecar: add this container and the volumes to the pod of a program
          image: {{ include "doozer.repository" (list . $separate.repository) }}:{{ include "doozer.tag" . }}{{ with $separate.digest }}@{{ . }}{{ end }}
          {{- include "doozer.container" . | nindent 10 }}
          args:
            - -l=:2379
            - -advertise={{ include "doozer.etcdURL" . }}
            - -metrics=:2381  # the probes have neither a login nor a certificate
            - -durable
            {{- if not $separate.login }}
            - -users-only=false
            {{- else if and .Values.secrets.enabled (not .Values.secrets.optional) }}
            - -users-only
            {{- end }}
            {{- if include "doozer.hasTLS" $ }}
            - -cert-file=/tls/tls.crt
            - -key-file=/tls/tls.key
            {{- end }}
            {{- if .Values.tls.clients }}
            - -trusted-ca-file=/tls/ca.crt
            {{- end }}
            {{- range .Values.etcd.flags }}
            - {{ quote . }}
            {{- end }}
          env:
            {{- with $separate.extraEnvVars }}{{ toYaml . | nindent 12 }}{{ end }}
            - {name: DOOZER_URI, value: {{ include "doozer.addresses" . | quote }}}
            {{- with include "doozer.clientEnv" . | trim }}{{ nindent 12 . }}{{ end }}
          ports:
            - {name: etcd, containerPort: 2379}
            - {name: metrics, containerPort: 2381}
          {{- with $separate.resources }}
          resources: {{- toYaml . | nindent 12 }}
          {{- end }}
          {{- with include "doozer.stopDelay" . }}{{ nindent 10 . }}{{ end }}
          readinessProbe:
            httpGet: {path: /readyz, port: metrics}
            periodSeconds: 2
            timeoutSeconds: 2
          livenessProbe:
            httpGet: {path: /livez, port: metrics}
            periodSeconds: 10
            timeoutSeconds: 10
            failureThreshold: 12
          volumeMounts: {{- include "doozer.volumeMounts" . | nindent 12 }}
{{- end }}
{{- end }}
