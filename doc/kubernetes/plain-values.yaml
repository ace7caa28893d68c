# The values from which "make manifests" generates the files in tls and no-tls, together with tls.enabled. These files
# are also applied to clusters that run, so they take nothing away that such a cluster may depend on.
secrets: {existingSecret: doozer}  # a file for everyone cannot contain secrets
bootstrapOnce: true
resources: {limits: null}  # the tree may need more memory than the chart's limit
stopDelaySeconds: 0  # Kubernetes before 1.30 refuses it
etcd:
  enabled: true
  separate: {enabled: true}
