# The values from which "make manifests" generates doozer.yaml and doozer-etcd.yaml. These files are also applied to
# clusters that run, so they take nothing away that such a cluster may depend on.
secrets: {existingSecret: doozer}  # a file for everyone cannot contain secrets
tls: {enabled: false}
bootstrapOnce: true
resources: {limits: null}  # the tree may need more memory than the chart's limit
stopDelaySeconds: 0  # Kubernetes before 1.30 refuses it
etcd:
  enabled: true
  advertise: http://doozer-etcd:2379  # in any namespace
  separate: {enabled: true}
