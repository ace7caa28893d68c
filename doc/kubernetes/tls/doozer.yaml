# A cluster of three nodes, each with a journal on a volume of its own. doc/kubernetes.md explains it.
# "make manifests" generates this file from the Helm chart.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: doozer
  labels:
    app.kubernetes.io/name: doozer
    app.kubernetes.io/instance: "doozer"
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app: doozer}
---
apiVersion: v1
kind: Service
metadata:
  name: doozer
  labels:
    app.kubernetes.io/name: doozer
    app.kubernetes.io/instance: "doozer"
spec:
  clusterIP: None                 # each pod has a name of its own, as in doozer-0.doozer
  publishNotReadyAddresses: true  # nodes have to find each other before they are ready
  selector: {app: doozer}
  ports:
    - {name: doozer, port: 8046}
    - {name: http, port: 8080, appProtocol: https}
---
apiVersion: v1
kind: Service
metadata:
  # one stable address for clients, which leads only to ready pods
  name: doozer-ready
  labels:
    app.kubernetes.io/name: doozer
    app.kubernetes.io/instance: "doozer"
spec:
  selector: {app: doozer}
  ports:
    - {name: doozer, port: 8046}
    - {name: http, port: 8080, appProtocol: https}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: doozer
  labels:
    app.kubernetes.io/name: doozer
    app.kubernetes.io/instance: "doozer"
spec:
  serviceName: doozer
  replicas: 3
  podManagementPolicy: Parallel  # a new cluster begins when all of its nodes are there
  selector:
    matchLabels: {app: doozer}
  template:
    metadata:
      labels:
        app: doozer
    spec:
      terminationGracePeriodSeconds: 710  # more than -drain, and 10 minutes for a node that copies the tree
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
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
          - labelSelector:
              matchLabels:
                app: doozer
            topologyKey: kubernetes.io/hostname
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {app: doozer}
      containers:
        - name: doozerd
          image: doozer:latest
          imagePullPolicy: IfNotPresent
          securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
          envFrom:  # DOOZER_RWSECRET and DOOZER_ROSECRET, and the old ones during a change
            - secretRef: {name: "doozer"}
          env:
            - name: POD
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
            - {name: DOOZERD_L, value: ":8046"}
            - {name: DOOZERD_ADVERTISE, value: "$(POD).doozer:8046"}
            - {name: DOOZERD_A, value: "doozer-0.doozer:8046,doozer-1.doozer:8046,doozer-2.doozer:8046"}
            - {name: DOOZERD_MEMBERS, value: "3"}
            - {name: DOOZERD_RECOVER, value: /journal}
            - {name: DOOZERD_HOSTS, value: "doozer,$(POD).doozer,doozer.$(NAMESPACE),$(POD).doozer.$(NAMESPACE),doozer-ready,doozer-ready.$(NAMESPACE)"}
            - {name: DOOZERD_BOOTSTRAP_ONCE, value: "true"}
            - {name: DOOZERD_TLSCERT, value: /tls/tls.crt}
            - {name: DOOZERD_TLSKEY, value: /tls/tls.key}
            - {name: DOOZERD_TLSCA, value: /tls/ca.crt}
            - name: DOOZER_RWSECRET
              valueFrom: {secretKeyRef: {name: "doozer", key: DOOZER_RWSECRET}}
            - name: DOOZER_ROSECRET
              valueFrom: {secretKeyRef: {name: "doozer", key: DOOZER_ROSECRET}}
            - {name: DOOZER_TLSCA, value: /tls/ca.crt}
          ports:
            - {name: doozer, containerPort: 8046}
            - {name: http, containerPort: 8080}
          resources:
            requests:
              cpu: 250m
              memory: 1Gi
          readinessProbe:
            httpGet: {path: "/readyz?links&memory", port: http, scheme: HTTPS}
            initialDelaySeconds: 35  # clients' DNS caches keep a pod's old address for 30 s
            periodSeconds: 2
            timeoutSeconds: 2
          livenessProbe:  # patient, because a restart does not help a node that lacks processor time
            httpGet: {path: /livez, port: http, scheme: HTTPS}
            periodSeconds: 10
            timeoutSeconds: 10
            failureThreshold: 12
            terminationGracePeriodSeconds: 10  # a frozen node cannot hand over its work
          volumeMounts:
            - {name: journal, mountPath: /journal}
            - {name: tmp, mountPath: /tmp}
            - {name: tls, mountPath: /tls, readOnly: true}
  volumeClaimTemplates:
    - metadata:
        name: journal
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 10Gi}
