# Alert rules for a Doozer cluster. The annotation "cure" says what to do. The rules expect the names
# doozer, doozer-backup and doozer-etcd for the Prometheus jobs of these programs.
groups:
  - name: doozer
    rules:
      - alert: DoozerNodeDown
        expr: up{job="doozer"} == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} does not answer"
          cure: "look at its log, since it may wait for other nodes. If it does not run, start it"

      - alert: DoozerNoQuorum
        expr: doozerd_members_heard < doozerd_quorum_members
        for: 15s
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} hears only {{ $value }} of the members, fewer than a majority: it accepts no writes"
          cure: "bring machines or the network back, and restart no node that runs. If the members are gone for good, start new ones: with journals the cluster recovers by itself"

      # An idle cluster is reported every ten seconds.
      - alert: DoozerNotDurable
        expr: max by (job) (doozerd_durable_behind_seconds) > 60
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "a power cut at all members would lose the changes of the last {{ $value | humanizeDuration }}"
          cure: "start the journals, or look at their disks: journalctl -u doozer-journal. Durable writes wait for them"

      - alert: DoozerJournalBehind
        expr: max by (job, id, addr) (doozerd_journal_behind_seconds) > 60
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "the journal next to {{ $labels.addr }} has been behind or silent for {{ $value | humanizeDuration }}"
          cure: "look at the log and the disk of that journal: journalctl -u doozer-journal"

      - alert: DoozerRecovered
        expr: time() - max by (job) (doozerd_recovered_timestamp_seconds) < 3600
        labels: {severity: warning}
        annotations:
          summary: "the cluster lost a majority of its members {{ $value | humanizeDuration }} ago, and continues"
          cure: "find out why the nodes ended. doozer status says whether acknowledged writes can be missing"

      # A member that stays silent loses its slot after a minute (-timeout), with journals only to a spare. Then the alert ends.
      - alert: DoozerMemberSilent
        expr: max by (job, id, addr) (doozerd_member_silent_seconds) > 10
        labels: {severity: warning}
        annotations:
          summary: "the member {{ $labels.addr }} has been silent for {{ $value | humanizeDuration }}"
          cure: "check its machine and its network. After -timeout, a minute, a spare node takes its slot. If it is gone for good: doozer members remove"

      # Each node reports what it sees. A member that Prometheus cannot reach is still reported by the others.
      - alert: DoozerMemberSlow
        expr: max by (job, id, addr) (doozerd_member_slow) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "the member {{ $labels.addr }} is slow: its clients wait longer, and the cluster has one quick member less to lose"
          cure: "look for other work, swapping and lost packets on its machine, or replace it"

      - alert: DoozerNoMargin
        expr: doozerd_members_heard == doozerd_quorum_members and doozerd_members > 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} hears {{ $value }} of the members, just enough: the next loss stops all writes"
          cure: "replace the missing member before another one fails. With two members this is always so"

      - alert: DoozerSlotFree
        expr: max by (job) (doozerd_slots_free) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} slots for members are free, and there is no spare node"
          cure: "start a node, or remove the slot: doozer members remove"

      # For certificates that are renewed daily, a few hours are enough.
      - alert: DoozerCertificateExpires
        expr: doozerd_certificate_expires_seconds - time() < 7 * 24 * 3600
        labels: {severity: warning}
        annotations:
          summary: "the certificate of {{ $labels.instance }} expires in {{ $value | humanizeDuration }}: new connections will then fail"
          cure: "overwrite the files of the certificate, and find out why it was not renewed"

      - alert: DoozerNodeLags
        expr: doozerd_lag_revisions > 100000
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is {{ $value }} revisions behind"
          cure: "check its processor, memory and network. Reads with -local are old there"

      - alert: DoozerHistoryShort
        expr: doozerd_history_bytes > 0.9 * doozerd_history_max_bytes
        for: 10m
        labels: {severity: info}
        annotations:
          summary: "the history of {{ $labels.instance }} has reached -histbytes before -hist: it is shorter than intended"
          cure: "raise -histbytes if there is memory. A client or backup that returns after a pause may have missed changes"

      # One rule for the tree and its directories, because the answer is the same: delete files, or raise the limit.
      - alert: DoozerNearlyFull
        expr: |
          max by (job, dir) (
            label_replace(doozerd_stored_bytes / doozerd_stored_max_bytes, "dir", "the store", "", "")
            or doozerd_quota_used_bytes / doozerd_quota_max_bytes
          ) > 0.9
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.dir }} has used {{ $value | humanizePercentage }} of its limit: above it, writes are refused"
          cure: "delete files, or raise the limit: -max-bytes on all nodes, the disks of the journals, or the file below /ctl/quota"

      - alert: DoozerNodeFull
        expr: doozerd_clients > 0.9 * doozerd_clients_max or doozerd_client_watches > 0.9 * doozerd_client_watches_max
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has nearly as many clients or watches as it accepts ({{ $value }}): above the limit it refuses new ones"
          cure: "look for a program that never closes its connections (ss -tn), limit it by -max-clients-host, or raise -max-clients or -max-watches"

      - alert: DoozerNodeRefuses
        expr: increase(doozerd_clients_refused_total[5m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is full, and has refused clients or watches in the last 5 minutes"
          cure: "its log names the limit and the addresses. Raise -max-clients, ulimit -n, -max-clients-host or -max-watches, or give the programs more nodes"

      - alert: DoozerWrongSecrets
        expr: increase(doozerd_wrong_secrets_total[10m]) > 50
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} got {{ $value | humanize }} wrong secrets in 10 minutes: a client has an old one, or is guessing"
          cure: "find the address in the log of the node, and correct the secret there, or block it"

      - alert: DoozerWritesSlow
        expr: histogram_quantile(0.99, sum by (job, instance, le) (rate(doozerd_write_duration_seconds_bucket[5m]))) > 0.1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "one write in a hundred takes {{ $value | humanizeDuration }} at {{ $labels.instance }}"
          cure: "if only one node reports this, it may be slow. Otherwise look at the processors and disks of the members. For distant members, raise the threshold"

      - alert: DoozerRequestsFail
        expr: sum by (job, instance) (rate(doozerd_request_errors_total{error=~"no quorum|outcome unknown"}[5m])) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot confirm reads, or does not know the outcome of writes"
          cure: "usually a member has just died. If it lasts, see DoozerNoQuorum"

  - name: doozer-backup
    rules:
      - alert: DoozerBackupDown
        expr: up{job="doozer-backup"} == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "the backup at {{ $labels.instance }} does not run"
          cure: "start it: it continues where its files end"

      - alert: DoozerBackupFails
        expr: max by (job, instance, source) (doozer_backup_failing) == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "the backup at {{ $labels.instance }} fails at: {{ $labels.source }}"
          cure: "disk: make room. cluster: no node answers. follow: changes cannot be read. keeper: no snapshot can be made, or old files not deleted. report: the cluster refuses the file of -report"

      - alert: DoozerBackupBehind
        expr: doozer_backup_lag_seconds > 60 or time() - doozer_backup_snapshot_timestamp_seconds > 2 * 86400
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "the backup at {{ $labels.instance }} is behind, or has made no snapshot for two days"
          cure: "look at its log and its disk"

      # Each restore of the cluster also makes a gap.
      - alert: DoozerBackupGap
        expr: delta(doozer_backup_journal_gaps[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: "changes are missing in the backup at {{ $labels.instance }}"
          cure: "the backup continues with a new snapshot. One gap is expected after a restore of the cluster, and after a recovery that lost writes. If the backup was away for too long, raise -hist and -histbytes of the nodes"

  - name: doozer-etcd
    rules:
      - alert: DoozerEtcdDown
        expr: up{job="doozer-etcd"} == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "the doozer-etcd at {{ $labels.instance }} does not answer"
          cure: "start it again. Its programs use their other endpoints meanwhile"

      - alert: DoozerEtcdNoCluster
        expr: doozer_etcd_cluster_revision == -1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "the doozer-etcd at {{ $labels.instance }} gets no answer from its cluster: its programs can neither read nor write"
          cure: "see DoozerNoQuorum. If the cluster works, check the address (-a) and the secret"

      # Codes that are no fault of the request. Cancelled calls are not among them, since each client that goes away causes some.
      - alert: DoozerEtcdCallsFail
        expr: |
          sum by (job, instance) (rate(doozer_etcd_calls_total{code=~"Unavailable|DeadlineExceeded|ResourceExhausted|Internal|Unknown"}[5m]))
            / sum by (job, instance) (rate(doozer_etcd_calls_total[5m])) > 0.01
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value | humanizePercentage }} of the calls at the doozer-etcd {{ $labels.instance }} fail"
          cure: "look at the codes in doozer_etcd_calls_total. ResourceExhausted: the cluster is full, or too many users are active. Unavailable: the cluster does not answer, or an import runs"

      # Calls for locks and elections wait for other clients, so they do not count.
      - alert: DoozerEtcdSlow
        expr: |
          histogram_quantile(0.99, sum by (job, instance, le) (
            rate(doozer_etcd_call_duration_seconds_bucket{method=~"/etcdserverpb.KV/.*"}[5m])
          )) > 0.5
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "one call in a hundred takes {{ $value | humanizeDuration }} at the doozer-etcd {{ $labels.instance }}"
          cure: "see DoozerWritesSlow. If the nodes are quick, look at the processor of this machine, and for programs that read large ranges"
