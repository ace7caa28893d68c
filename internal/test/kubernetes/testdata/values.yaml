# Values that differ from the chart's own, for testValuesArrive.
replicaCount: 5
image: {repository: "registry.example:5000/team/doozer", tag: v1.2.3, pullSecrets: [registry]}
etcd: {enabled: true, flags: [-max-txn-ops=256]}
persistence: {size: 20Gi, storageClass: fast}
resources: {requests: {cpu: 1, memory: 4Gi}, limits: {memory: 4Gi}}
priorityClassName: high
spread: {machines: preferred, zones: required}
nodeSelector: {disk: ssd}
tolerations: [{key: store, operator: Exists}]
drainSeconds: 60
prometheus: {enabled: true, labels: {release: monitoring}}
settings: {hist: 1000000, max-bytes: 100MB, pprof: true}
podLabels: {team: core}
podAnnotations: {note: "a: b"}
bootstrapOnce: true
backup: {enabled: true, size: 50Gi, storageClass: far, flags: [-keep-age=72h]}
