# A cluster of three nodes, each with a journal on a volume of its own. doc/kubernetes.md explains it.
apiVersion: v1
kind: Service
metadata:
  name: doozer
spec:
  clusterIP: None                 # each pod has a name of its own, as in doozer-0.doozer
  publishNotReadyAddresses: true  # nodes have to find each other before they are ready
  selector: {app: doozer}
  ports:
    - {name: doozer, port: 8046}
    - {name: http, port: 8080}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: doozer
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app: doozer}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: doozer
spec:
  serviceName: doozer
  replicas: 3
  podManagementPolicy: Parallel  # a new cluster begins when all of its nodes are there
  selector:
    matchLabels: {app: doozer}
  template:
    metadata:
      labels: {app: doozer}
    spec:
      terminationGracePeriodSeconds: 90  # more than -drain
      securityContext: {runAsNonRoot: true, runAsUser: 65532, fsGroup: 65532, seccompProfile: {type: RuntimeDefault}}
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {app: doozer}
      containers:
        - name: doozerd
          image: doozer:latest
          imagePullPolicy: IfNotPresent
          securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
          env:
            - name: POD
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - {name: DOOZERD_L, value: ":8046"}
            - {name: DOOZERD_ADVERTISE, value: "$(POD).doozer:8046"}
            - {name: DOOZERD_A, value: "doozer-0.doozer:8046,doozer-1.doozer:8046,doozer-2.doozer:8046"}
            - {name: DOOZERD_MEMBERS, value: "3"}
            - {name: DOOZERD_RECOVER, value: /journal}
          envFrom:
            - secretRef: {name: doozer, optional: true}  # DOOZER_RWSECRET and DOOZER_ROSECRET
          ports:
            - {name: doozer, containerPort: 8046}
            - {name: http, containerPort: 8080}
          readinessProbe:
            httpGet: {path: /readyz, port: http}
            periodSeconds: 2
          livenessProbe:
            exec: {command: [doozerd, -alive]}
            periodSeconds: 10
            timeoutSeconds: 5
          volumeMounts:
            - {name: journal, mountPath: /journal}
  volumeClaimTemplates:
    - metadata:
        name: journal
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 10Gi}
