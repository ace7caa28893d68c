# See "doozer help doc/kubernetes.md".

# The number of nodes, 3 or 5. To change it later: "doozer help doc/kubernetes-runbook.md#change-the-number-of-nodes".
replicaCount: 3

# The name of the objects. Without it, that is the name of the release, followed by -doozer unless it contains that word.
fullnameOverride: ""

# "make image" builds the images. The chart adds -etcd to the tag if the nodes serve etcd's API.
image:
  repository: doozer
  tag: latest
  # As in sha256:1a2b…. It replaces the tag, so change it for each upgrade, and when you turn etcd.enabled on or off.
  digest: ""
  pullPolicy: IfNotPresent
  pullSecrets: []  # names of Secrets

# These values under "global" count, as from a parent chart:
#   imageRegistry     replaces the registry in each repository
#   imagePullSecrets  adds to image.pullSecrets, if imageRegistry is set
#   storageClass      the class for new StatefulSets, if persistence.storageClass is empty
# Set this to ignore them.
ignoreGlobal: false

# The Service NAME-ready, for clients. HTTP clients outside the cluster also need their host name in settings.hosts.
service:
  type: ClusterIP  # or NodePort or LoadBalancer
  annotations: {}
  loadBalancerSourceRanges: []

# A NetworkPolicy for connections to the chart's pods. It does not restrict or allow their outgoing connections.
networkPolicy:
  # There is no policy by default. The values below need "enabled": true creates the policy, and false ignores them.
  # enabled: true
  # With false, only the chart's pods, and those in this namespace with the label NAME-client: "true", can connect.
  allowExternal: true
  # Additional ingress rules, as for Prometheus, an Ingress controller, or a port from settings.
  extraIngress: []

secrets:
  # Without secrets, every pod can read and write everything.
  enabled: true
  # A Secret with the keys DOOZER_RWSECRET and DOOZER_ROSECRET. Without it, the chart creates one, and never changes or deletes it.
  # Argo CD and "helm template" need this value from their second run on:
  # see "doozer help doc/kubernetes.md#argo-cd-and-helm-template".
  existingSecret: ""
  # Start even if existingSecret or one of its keys is missing. The cluster is open then.
  optional: false

tls:
  # Without this value, a new cluster has TLS, and an existing one keeps what it has. A change needs downtime.
  # Argo CD, "helm template" and a plain --dry-run cannot see the cluster, so they need this value or existingSecret.
  # So does an installation that finds the claims of an earlier one, but not its TLS Secret.
  # enabled: true
  # A Secret with tls.crt, tls.key and ca.crt, as cert-manager writes it. Without it, the chart creates one that is valid for 10 years.
  existingSecret: ""
  # Require client certificates from the same CA (mTLS). This needs existingSecret.
  clients: false

etcd:
  # Serve etcd's API at port 2379 of the Service NAME-etcd. With secrets, programs log in as root with DOOZER_RWSECRET, or as a user.
  enabled: false
  # A Secret with ca.crt. A client certificate from that CA replaces the login, and its common name is the user. This needs tls.enabled.
  caSecret: ""
  # Give each certificate of tls.clients all of etcd's keys, without a login. Prefer caSecret.
  certificates: false
  # The URL for programs that ask for the members. Without it, that is the full name of the Service.
  advertise: ""
  # Additional flags of doozer-etcd, as in [-max-txn-ops=512].
  flags: []
  # Like the value "service", for the Service NAME-etcd.
  service:
    type: ClusterIP
    annotations: {}
    loadBalancerSourceRanges: []
  # Run doozer-etcd in pods of its own, and not next to each node.
  separate:
    enabled: false
    # With false, each program that reaches the port has all keys. The nodes' own ports still need the secrets.
    login: true
    replicaCount: 2
    repository: doozer-etcd  # its tag is image.tag
    digest: ""
    extraEnvVars: []
    resources:
      requests: {cpu: 100m, memory: 256Mi}

# Each node's data directory. Immutable after the installation. For the size, see "doozer help doc/limits.md#disk".
persistence:
  size: 10Gi
  storageClass: ""  # the default class

# If all volumes are empty, wait for a restore, and begin no empty cluster. Without this value, a new cluster has
# the guard, and an existing one keeps what it has. Under Argo CD and "helm template", it is on unless set to false.
# There, and with an explicit true, a new cluster needs "doozerd -may-bootstrap" in each pod.
# bootstrapOnce: true

# A continuous backup in the pod NAME-backup-0, on a volume of its own.
backup:
  enabled: false
  # The backup uses up to two thirds of this size. For its retention, see "doozer help doc/backup.md".
  # These two values are immutable while the backup is enabled.
  size: 30Gi
  storageClass: ""  # that of persistence
  # Additional flags of "doozer-backup run", as in [-keep-age=72h].
  flags: []
  extraEnvVars: []
  # The backup needs as much memory as the tree, and twice that during a restore.
  resources:
    requests: {cpu: 100m, memory: 512Mi}

# For a restore: new pods keep their volumes and settings, but run no node.
idle: false

# A node derives the tree's size limit from its memory limit. Keep the request as high as the limit:
# a machine that is short of memory first evicts the pods that use more than they requested.
resources:
  requests: {cpu: 250m, memory: 1Gi}
  limits: {memory: 1Gi}
priorityClassName: ""

# Whether the nodes run on different machines, and evenly in all zones: required or preferred.
spread:
  machines: required
  zones: preferred
nodeSelector: {}
tolerations: []
# The nodes get these terms in addition to those of "spread". The chart's other pods get only nodeAffinity.
affinity: {}

# The service account of all pods. Doozer itself needs no permissions.
serviceAccount:
  create: false
  name: ""  # without it: the name of the objects if create is true, or else the namespace's default
  annotations: {}
  automountServiceAccountToken: false

# Time limit of a graceful shutdown. Without it: 10, and up to 60 while many clients move. The pods' grace
# period follows from it.
drainSeconds: null
# How long a pod keeps serving before that, until the Services no longer lead to it. Ignored before Kubernetes 1.30.
stopDelaySeconds: 5

# Let the API server refuse a change that would cost the cluster its quorum. Helm checks that by itself only in install
# and upgrade, so set this with Argo CD or "helm template". It needs Kubernetes 1.30, and cluster-wide permissions.
admissionPolicy: false

# The objects for the Prometheus Operator: a PodMonitor, and a PrometheusRule with the alerts.
prometheus:
  enabled: false
  alerts: true
  labels: {}  # by which your Prometheus selects them, as in {release: kube-prometheus-stack}
  secretKey: ""  # the key with Prometheus' password: DOOZER_METRICS_SECRET if Helm sees it in the Secret, or else DOOZER_ROSECRET
  clientSecret: ""  # with tls.clients: a Secret with Prometheus' tls.crt and tls.key

# Additional flags of doozerd, as in {max-bytes: 100MB, logformat: json}.
settings: {}
# Additional variables of the nodes, as in [{name: GOMAXPROCS, value: "2"}]. A setting can use one as $(NAME).
extraEnvVars: []

podLabels: {}
podAnnotations: {}
podSecurityContext: {runAsNonRoot: true, runAsUser: 65532, fsGroup: 65532, seccompProfile: {type: RuntimeDefault}}

# The cluster's DNS domain, for etcd's URL and the certificate that the chart creates.
clusterDomain: cluster.local
