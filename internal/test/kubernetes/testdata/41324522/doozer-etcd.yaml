# etcd's API for the programs of a namespace, in front of the cluster of doozer.yaml. doc/etcd.md explains it.
apiVersion: v1
kind: Service
metadata:
  name: doozer-etcd
spec:
  selector: {app: doozer-etcd}
  ports:
    - {name: etcd, port: 2379}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: doozer-etcd
spec:
  replicas: 2
  selector:
    matchLabels: {app: doozer-etcd}
  template:
    metadata:
      labels: {app: doozer-etcd}
    spec:
      securityContext: {runAsNonRoot: true, runAsUser: 65532, seccompProfile: {type: RuntimeDefault}}
      containers:
        - name: doozer-etcd  # it can also be a sidecar: add this container to the pod of a program
          image: doozer-etcd:latest
          imagePullPolicy: IfNotPresent
          securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
          args: [-l, ":2379", -advertise, "http://doozer-etcd:2379", -durable]
          env:
            - {name: DOOZER_URI, value: "doozer-0.doozer,doozer-1.doozer,doozer-2.doozer"}
          envFrom:
            - secretRef: {name: doozer, optional: true}  # DOOZER_RWSECRET
          ports:
            - {name: etcd, containerPort: 2379}
          readinessProbe:
            httpGet: {path: /readyz, port: etcd}
            periodSeconds: 2
          livenessProbe:
            httpGet: {path: /livez, port: etcd}
            periodSeconds: 10
            timeoutSeconds: 5
