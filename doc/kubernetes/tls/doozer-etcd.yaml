# etcd's API for the programs of a namespace, in front of the cluster of doozer.yaml. doc/etcd.md explains it.
# "make manifests" generates this file from the Helm chart.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: doozer-etcd
  labels:
    app.kubernetes.io/name: doozer
    app.kubernetes.io/instance: "doozer"
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app: doozer-etcd}
---
apiVersion: v1
kind: Service
metadata:
  name: doozer-etcd
  labels:
    app.kubernetes.io/name: doozer
    app.kubernetes.io/instance: "doozer"
spec:
  selector: {app: doozer-etcd}
  ports:
    - {name: etcd, port: 2379}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: doozer-etcd
  labels:
    app.kubernetes.io/name: doozer
    app.kubernetes.io/instance: "doozer"
spec:
  replicas: 2
  selector:
    matchLabels: {app: doozer-etcd}
  template:
    metadata:
      labels:
        app: doozer-etcd
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false  # the variables of Services could be taken for settings
      securityContext:
        fsGroup: 65532
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile:
          type: RuntimeDefault
      volumes:
        - {name: tmp, emptyDir: {}}
        - name: tls
          secret:
            secretName: "doozer-tls"
            defaultMode: 288  # 0440: the pod's group reads the key
            items: [{key: tls.crt, path: tls.crt}, {key: tls.key, path: tls.key}, {key: ca.crt, path: ca.crt}]
      topologySpreadConstraints:
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {app: doozer-etcd}
      containers:
        - name: doozer-etcd  # it can also be a sidecar: add this container and the volumes to the pod of a program
          image: doozer-etcd:latest
          imagePullPolicy: IfNotPresent
          securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
          envFrom:  # DOOZER_RWSECRET and DOOZER_ROSECRET, and the old ones during a change
            - secretRef: {name: "doozer"}
          args:
            - -l=:2379
            - -advertise=https://doozer-etcd:2379
            - -metrics=:2381  # the probes have neither a login nor a certificate
            - -durable
            - -users-only
            - -cert-file=/tls/tls.crt
            - -key-file=/tls/tls.key
          env:
            - {name: DOOZER_URI, value: "doozer-0.doozer:8046,doozer-1.doozer:8046,doozer-2.doozer:8046"}
            - name: DOOZER_RWSECRET
              valueFrom: {secretKeyRef: {name: "doozer", key: DOOZER_RWSECRET}}
            - name: DOOZER_ROSECRET
              valueFrom: {secretKeyRef: {name: "doozer", key: DOOZER_ROSECRET}}
            - {name: DOOZER_TLSCA, value: /tls/ca.crt}
          ports:
            - {name: etcd, containerPort: 2379}
            - {name: metrics, containerPort: 2381}
          resources:
            requests:
              cpu: 100m
              memory: 256Mi
          readinessProbe:
            httpGet: {path: /readyz, port: metrics}
            periodSeconds: 2
            timeoutSeconds: 2
          livenessProbe:
            httpGet: {path: /livez, port: metrics}
            periodSeconds: 10
            timeoutSeconds: 10
            failureThreshold: 12
          volumeMounts:
            - {name: tmp, mountPath: /tmp}
            - {name: tls, mountPath: /tls, readOnly: true}
