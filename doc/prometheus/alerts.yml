# Alert rules for a Doozer cluster. The annotation "cure" says what to do. "steps" is the command that prints the
# section of the manual, and "runbook_url" is its address on a machine with the package.
# The rules expect the names doozer, doozer-backup and doozer-etcd for the Prometheus jobs of these programs.
#
# Alerts about the state of the cluster have the words and the section of doozer status, from doozerd_health_info.
# They look them up in their annotations: as labels of the alert, each new word would begin its "for" again. The text
# after "else" or "or" is for nodes that do not answer, or name no section.
#
# Rules about members and journals count only nodes with quorum: to one that is cut off, all seem unreachable.
groups:
  - name: doozer
    rules:
      # No node serves clients: each is down by its own word, or does not answer.
      - alert: DoozerDown
        expr: count by (job) (up{job="doozer"}) unless on (job) doozerd_health < 2
        for: 30s
        labels: {severity: critical}
        annotations:
          steps: doozer help doc/
            {{- with printf "doozerd_health_info{job=%q,state='down'}" $labels.job | query -}}
            {{ or (. | first | label "section") "recover.md#find-your-case" }}
            {{- else -}} recover.md#no-node-answers {{- end }}
          runbook_url: file:///usr/share/doc/doozer/doc/
            {{- with printf "doozerd_health_info{job=%q,state='down'}" $labels.job | query -}}
            {{ or (. | first | label "section") "recover.md#find-your-case" }}
            {{- else -}} recover.md#no-node-answers {{- end }}
          summary: >-
            {{ with printf "doozerd_health_info{job=%q,state='down'}" $labels.job | query -}}
            {{ . | first | label "state" }}: {{ . | first | label "why" }}
            {{- else -}} down: all nodes are unreachable {{- end }}
          cure: >-
            {{ with printf "doozerd_health_info{job=%q,state='down'}" $labels.job | query -}}
            {{ . | first | label "cure" }}
            {{- else -}} Start the nodes. If they run, check the addresses, the network and the certificates {{- end }}

      # With service discovery, nodes that are gone are no targets, and no other rule has a series to fire on.
      - alert: DoozerNoTargets
        expr: absent(up{job="doozer"})
        for: 5m
        labels: {severity: critical}
        annotations:
          steps: doozer help doc/operations.md#prometheus-and-grafana
          runbook_url: file:///usr/share/doc/doozer/doc/operations.md#prometheus-and-grafana
          summary: "Prometheus knows no node in the job doozer"
          cure: "Start the nodes. If they run, check the service discovery, and the name of the job"

      - alert: DoozerTwoClusters
        expr: max by (job) (doozerd_health_info{cause="conflict"})
        labels: {severity: critical}
        annotations:
          steps: doozer help doc/recover.md#two-clusters-have-met
          runbook_url: file:///usr/share/doc/doozer/doc/recover.md#two-clusters-have-met
          summary: >-
            {{ with printf "doozerd_health_info{job=%q,cause='conflict'}" $labels.job | query -}}
            {{ . | first | label "state" }}: {{ . | first | label "why" }}
            {{- else -}} two clusters have met {{- end }}
          cure: >-
            {{ with printf "doozerd_health_info{job=%q,cause='conflict'}" $labels.job | query -}}
            {{ . | first | label "cure" }}
            {{- else -}} Run doozer status {{- end }}

      # Clusters that have never met. A node that has missed a recovery has another id too, but no quorum.
      - alert: DoozerMixedClusters
        expr: |
          count by (job) (
            count by (job, id) (doozerd_cluster_info and on (job, instance) (doozerd_members_heard >= doozerd_quorum_members))
          ) > 1
          unless on (job) doozerd_health_info{cause="conflict"}
        for: 2m
        labels: {severity: critical}
        annotations:
          steps: doozer help doc/recover.md#the-addresses-lead-to-different-clusters
          runbook_url: file:///usr/share/doc/doozer/doc/recover.md#the-addresses-lead-to-different-clusters
          summary: "the nodes of the job {{ $labels.job }} serve {{ $value }} different clusters, and clients may write to any of them"
          cure: "find them in doozerd_cluster_info, and stop the nodes of the wrong one. If they are meant to be separate, give each its own job"

      - alert: DoozerTreesDiffer
        expr: max by (job, cause) (doozerd_health_info{cause=~"differs|unconfirmed|contradiction"})
        labels: {severity: critical}
        annotations:
          steps: doozer help doc/
            {{- with printf "doozerd_health_info{job=%q,cause=%q}" $labels.job $labels.cause | query -}}
            {{ or (. | first | label "section") "recover-rare.md#the-trees-differ" }}
            {{- else -}} recover-rare.md#the-trees-differ {{- end }}
          runbook_url: file:///usr/share/doc/doozer/doc/
            {{- with printf "doozerd_health_info{job=%q,cause=%q}" $labels.job $labels.cause | query -}}
            {{ or (. | first | label "section") "recover-rare.md#the-trees-differ" }}
            {{- else -}} recover-rare.md#the-trees-differ {{- end }}
          summary: >-
            {{ with printf "doozerd_health_info{job=%q,cause=%q}" $labels.job $labels.cause | query -}}
            {{ . | first | label "state" }}: {{ . | first | label "why" }}
            {{- else -}} at risk: {{ $labels.cause }} {{- end }}
          cure: >-
            {{ with printf "doozerd_health_info{job=%q,cause=%q}" $labels.job $labels.cause | query -}}
            {{ . | first | label "cure" }}
            {{- else -}} Run doozer status {{- end }}

      # The causes that have no alert of their own below.
      - alert: DoozerAtRisk
        expr: max by (job, cause) (doozerd_health_info{state="at risk", cause!~"conflict|differs|unconfirmed|contradiction|not-durable|journal-behind|silent|slow|slot|lag|full|refuses|rejected"})
        for: 1m
        labels: {severity: warning}
        annotations:
          steps: doozer help doc/
            {{- with printf "doozerd_health_info{job=%q,cause=%q}" $labels.job $labels.cause | query -}}
            {{ or (. | first | label "section") "recover.md#find-your-case" }}
            {{- else -}} recover.md#find-your-case {{- end }}
          runbook_url: file:///usr/share/doc/doozer/doc/
            {{- with printf "doozerd_health_info{job=%q,cause=%q}" $labels.job $labels.cause | query -}}
            {{ or (. | first | label "section") "recover.md#find-your-case" }}
            {{- else -}} recover.md#find-your-case {{- end }}
          summary: >-
            {{ with printf "doozerd_health_info{job=%q,cause=%q}" $labels.job $labels.cause | query -}}
            {{ . | first | label "state" }}: {{ . | first | label "why" }}
            {{- else -}} at risk: {{ $labels.cause }} {{- end }}
          cure: >-
            {{ with printf "doozerd_health_info{job=%q,cause=%q}" $labels.job $labels.cause | query -}}
            {{ . | first | label "cure" }}
            {{- else -}} Run doozer status {{- end }}

      - alert: DoozerNodeWaits
        expr: max by (job, instance) (doozerd_health_info{cause="waits"})
        for: 1m
        labels: {severity: warning}
        annotations:
          steps: doozer help doc/recover.md#nodes-wait
          runbook_url: file:///usr/share/doc/doozer/doc/recover.md#nodes-wait
          summary: >-
            {{ with printf "doozerd_health_info{job=%q,instance=%q,cause='waits'}" $labels.job $labels.instance | query -}}
            {{ . | first | label "state" }}: {{ . | first | label "why" }}
            {{- else -}} {{ $labels.instance }} waits for its cluster {{- end }}
          cure: >-
            {{ with printf "doozerd_health_info{job=%q,instance=%q,cause='waits'}" $labels.job $labels.instance | query -}}
            {{ . | first | label "cure" }}
            {{- else -}} Run doozer status {{- end }}

      - alert: DoozerNodeDown
        expr: up{job="doozer"} == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          steps: doozer help doc/recover.md#a-member-is-missing
          runbook_url: file:///usr/share/doc/doozer/doc/recover.md#a-member-is-missing
          summary: "{{ $labels.instance }} is unreachable"
          cure: "if it does not run, start it. If it does, check its log, and check the secret and the certificates of Prometheus"

      - alert: DoozerNodeCutOff
        expr: (doozerd_members_heard < doozerd_quorum_members) and on (job) (doozerd_members_heard >= doozerd_quorum_members)
        for: 15s
        labels: {severity: warning}
        annotations:
          steps: doozer help doc/recover.md#a-member-is-cut-off
          runbook_url: file:///usr/share/doc/doozer/doc/recover.md#a-member-is-cut-off
          summary: "{{ $labels.instance }} has lost quorum and accepts no writes, while other nodes have quorum"
          cure: "Repair the network between this node and the members, in both directions"

      - alert: DoozerNoQuorum
        expr: (doozerd_members_heard < doozerd_quorum_members) unless on (job) (doozerd_members_heard >= doozerd_quorum_members)
        for: 15s
        labels: {severity: critical}
        annotations:
          steps: doozer help doc/recover.md#quorum-is-lost
          runbook_url: file:///usr/share/doc/doozer/doc/recover.md#quorum-is-lost
          summary: >-
            {{ with printf "doozerd_health_info{job=%q,instance=%q,cause='no-majority'}" $labels.job $labels.instance | query -}}
            {{ . | first | label "state" }}: {{ . | first | label "why" }}
            {{- else -}} {{ $labels.instance }} has lost quorum: it reaches only {{ $value }} of the members, and accepts no writes {{- end }}
          cure: >-
            {{ with printf "doozerd_health_info{job=%q,instance=%q,cause='no-majority'}" $labels.job $labels.instance | query -}}
            {{ . | first | label "cure" }}
            {{- else -}} bring machines or the network back, and do not restart a running node. The cluster recovers automatically once a quorum of its data directories is back {{- end }}

      # An idle cluster is reported every ten seconds.
      - alert: DoozerNotDurable
        expr: max by (job) (doozerd_durable_behind_seconds and on (job, instance) (doozerd_members_heard >= doozerd_quorum_members)) > 60
        for: 1m
        labels: {severity: critical}
        annotations:
          steps: doozer help doc/recover.md#writes-are-not-saved
          runbook_url: file:///usr/share/doc/doozer/doc/recover.md#writes-are-not-saved
          summary: >-
            {{ with printf "doozerd_health_info{job=%q,cause='not-durable'}" $labels.job | query -}}
            {{ . | first | label "state" }}: {{ . | first | label "why" }}
            {{- else -}} a power cut at all members would lose the changes of the last {{ $value | humanizeDuration }} {{- end }}
          cure: >-
            {{ with printf "doozerd_health_info{job=%q,cause='not-durable'}" $labels.job | query -}}
            {{ . | first | label "cure" }}
            {{- else -}} start the journals, or look at their disks: journalctl -u doozer-journal. Durable writes wait for them {{- end }}

      - alert: DoozerJournalBehind
        expr: max by (job, id, addr) (doozerd_journal_behind_seconds and on (job, instance) (doozerd_members_heard >= doozerd_quorum_members)) > 60
        for: 1m
        labels: {severity: warning}
        annotations:
          steps: doozer help doc/recover.md#a-journal-fails
          runbook_url: file:///usr/share/doc/doozer/doc/recover.md#a-journal-fails
          summary: >-
            {{ with printf "doozerd_health_info{job=%q,cause='journal-behind'}" $labels.job | query -}}
            {{ . | first | label "state" }}: {{ . | first | label "why" }}
            {{- else -}} the journal of {{ $labels.addr }} has been behind or unreachable for {{ $value | humanizeDuration }} {{- end }}
          cure: >-
            {{ with printf "doozerd_health_info{job=%q,cause='journal-behind'}" $labels.job | query -}}
            {{ . | first | label "cure" }}
            {{- else -}} look at the log and the disk of that journal: journalctl -u doozer-journal {{- end }}

      - alert: DoozerJournalDamaged
        expr: increase(doozerd_own_journal_repairs_total[1h]) > 0 or delta(doozerd_own_journal_damaged_parts[1h]) > 0
        labels: {severity: warning}
        annotations:
          steps: doozer help doc/backup.md#damage
          runbook_url: file:///usr/share/doc/doozer/doc/backup.md#damage
          summary: "the journal of {{ $labels.instance }} has found damage in its files"
          cure: "it repairs the newest tree automatically, but past revisions can be lost. Check the disk, and replace it if this happens again"

      - alert: DoozerJournalUnverified
        expr: time() - doozerd_own_journal_verified_timestamp_seconds > 2 * 86400
        for: 1d
        labels: {severity: warning}
        annotations:
          steps: doozer help doc/backup.md#damage
          runbook_url: file:///usr/share/doc/doozer/doc/backup.md#damage
          summary: "the journal of {{ $labels.instance }} has not verified its files for three days, or in the day since its start"
          cure: "check its log, and run doozer-backup verify"

      - alert: DoozerRecovered
        expr: time() - max by (job) (doozerd_recovered_timestamp_seconds) < 3600
        labels: {severity: warning}
        annotations:
          steps: doozer help doc/recover.md#after-a-recovery
          runbook_url: file:///usr/share/doc/doozer/doc/recover.md#after-a-recovery
          summary: "the cluster lost a majority of its members {{ $value | humanizeDuration }} ago, and continues"
          cure: "find out why the nodes exited. doozer status says whether acknowledged writes can be missing"

      # A member that stays unreachable loses its slot after a minute (-timeout), with journals only to a spare. Then the alert ends.
      - alert: DoozerMemberSilent
        expr: max by (job, id, addr) (doozerd_member_silent_seconds and on (job, instance) (doozerd_members_heard >= doozerd_quorum_members)) > 10
        labels: {severity: warning}
        annotations:
          steps: doozer help doc/recover.md#a-member-is-missing
          runbook_url: file:///usr/share/doc/doozer/doc/recover.md#a-member-is-missing
          summary: >-
            {{ with printf "doozerd_health_info{job=%q,cause='silent'}" $labels.job | query -}}
            {{ . | first | label "state" }}: {{ . | first | label "why" }}
            {{- else -}} the member {{ $labels.addr }} has been unreachable for {{ $value | humanizeDuration }} {{- end }}
          cure: >-
            {{ with printf "doozerd_health_info{job=%q,cause='silent'}" $labels.job | query -}}
            {{ . | first | label "cure" }}
            {{- else -}} check its machine and its network. After -timeout, a minute, a spare node takes its slot. If it is permanently lost: doozer members remove {{- end }}

      # Each node reports what it sees. A member that Prometheus cannot reach is still reported by the others.
      - alert: DoozerMemberSlow
        expr: max by (job, id, addr) (doozerd_member_slow and on (job, instance) (doozerd_members_heard >= doozerd_quorum_members)) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          steps: doozer help doc/recover.md#a-node-is-slow
          runbook_url: file:///usr/share/doc/doozer/doc/recover.md#a-node-is-slow
          summary: >-
            {{ with printf "doozerd_health_info{job=%q,cause='slow'}" $labels.job | query -}}
            {{ . | first | label "state" }}: {{ . | first | label "why" }}
            {{- else -}} the member {{ $labels.addr }} is slow: its clients wait longer, and the cluster has one fast member less to lose {{- end }}
          cure: >-
            {{ with printf "doozerd_health_info{job=%q,cause='slow'}" $labels.job | query -}}
            {{ . | first | label "cure" }}
            {{- else -}} look for a busy client, then for CPU load, swapping, packet loss and a slow disk on its machine {{- end }}

      - alert: DoozerNoMargin
        expr: doozerd_members_heard == doozerd_quorum_members and doozerd_members > 1
        for: 5m
        labels: {severity: warning}
        annotations:
          steps: doozer help doc/recover.md#a-member-is-missing
          runbook_url: file:///usr/share/doc/doozer/doc/recover.md#a-member-is-missing
          summary: >-
            {{ with printf "doozerd_health_info{job=%q,instance=%q,cause='silent'}" $labels.job $labels.instance | query -}}
            {{ . | first | label "state" }}: {{ . | first | label "why" }}
            {{- else -}} {{ $labels.instance }} reaches {{ $value }} of the members, a bare quorum: the next loss stops all writes {{- end }}
          cure: >-
            {{ with printf "doozerd_health_info{job=%q,instance=%q,cause='silent'}" $labels.job $labels.instance | query -}}
            {{ . | first | label "cure" }}
            {{- else -}} replace the missing member before another one fails. With two members this is always so {{- end }}

      # The second part is for a slot with an id that no node has.
      - alert: DoozerSlotFree
        expr: |
          max by (job) (doozerd_slots_free and on (job, instance) (doozerd_members_heard >= doozerd_quorum_members)) > 0
          or max by (job) (doozerd_health_info{cause="slot"})
        for: 5m
        labels: {severity: warning}
        annotations:
          steps: doozer help doc/recover.md#a-member-is-missing
          runbook_url: file:///usr/share/doc/doozer/doc/recover.md#a-member-is-missing
          summary: >-
            {{ with printf "doozerd_health_info{job=%q,cause='slot'}" $labels.job | query -}}
            {{ . | first | label "state" }}: {{ . | first | label "why" }}
            {{- else -}} {{ $value }} slots for members are free, and there is no spare node {{- end }}
          cure: >-
            {{ with printf "doozerd_health_info{job=%q,cause='slot'}" $labels.job | query -}}
            {{ . | first | label "cure" }}
            {{- else -}} start a node, or remove the slot: doozer members remove {{- end }}

      # For certificates that are renewed daily, a few hours are enough.
      - alert: DoozerCertificateExpires
        expr: doozerd_certificate_expires_seconds - time() < 7 * 24 * 3600
        labels: {severity: warning}
        annotations:
          steps: doozer help doc/recover.md#a-certificate-expires
          runbook_url: file:///usr/share/doc/doozer/doc/recover.md#a-certificate-expires
          summary: "the certificate of {{ $labels.instance }} {{ if gt $value 0.0 }}expires in {{ $value | humanizeDuration }}: new connections will then fail{{ else }}has expired: new connections fail{{ end }}"
          cure: "overwrite the files of the certificate, and find out why it was not renewed"

      - alert: DoozerNodeLags
        expr: doozerd_lag_seconds > 5 or doozerd_lag_revisions > 100000
        for: 1m
        labels: {severity: warning}
        annotations:
          steps: doozer help doc/recover.md#a-node-is-slow
          runbook_url: file:///usr/share/doc/doozer/doc/recover.md#a-node-is-slow
          summary: >-
            {{ with printf "doozerd_health_info{job=%q,instance=%q,cause='lag'}" $labels.job $labels.instance | query -}}
            {{ . | first | label "state" }}: {{ . | first | label "why" }}
            {{- else -}} {{ $labels.instance }} stays behind the other nodes {{- end }}
          cure: >-
            {{ with printf "doozerd_health_info{job=%q,instance=%q,cause='lag'}" $labels.job $labels.instance | query -}}
            {{ . | first | label "cure" }}
            {{- else -}} check its CPU, memory and network. Reads with -local are stale there {{- end }}

      - alert: DoozerHistoryShort
        expr: doozerd_history_bytes > 0.9 * doozerd_history_max_bytes
        for: 10m
        labels: {severity: info}
        annotations:
          steps: doozer help doc/data-model.md#history
          runbook_url: file:///usr/share/doc/doozer/doc/data-model.md#history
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
          steps: doozer help doc/recover.md#the-store-is-full
          runbook_url: file:///usr/share/doc/doozer/doc/recover.md#the-store-is-full
          summary: >-
            {{ with printf "doozerd_health_info{job=%q,cause='full'}" $labels.job | query -}}
            {{ . | first | label "state" }}: {{ . | first | label "why" }}
            {{- else -}} {{ $labels.dir }} has used {{ $value | humanizePercentage }} of its limit: above it, writes are refused {{- end }}
          cure: >-
            {{ with printf "doozerd_health_info{job=%q,cause='full'}" $labels.job | query -}}
            {{ . | first | label "cure" }}
            {{- else -}} delete files, or raise the limit: -max-bytes on all nodes, the disks of the journals, or the file below /ctl/quota {{- end }}

      - alert: DoozerNodeFull
        expr: doozerd_clients > 0.9 * doozerd_clients_max or doozerd_client_watches > 0.9 * doozerd_client_watches_max or doozerd_client_memory_bytes > 0.8 * doozerd_client_memory_max_bytes
        for: 1m
        labels: {severity: warning}
        annotations:
          steps: doozer help doc/recover.md#a-node-refuses-clients
          runbook_url: file:///usr/share/doc/doozer/doc/recover.md#a-node-refuses-clients
          summary: "{{ $labels.instance }} has nearly as many clients or watches as it accepts ({{ $value }}): above the limit it refuses new ones"
          cure: "look for a program that never closes its connections (ss -tn), limit it by -max-clients-host, or raise -max-clients or -max-watches"

      - alert: DoozerNodeRefuses
        expr: increase(doozerd_clients_refused_total[5m]) > 0
        labels: {severity: warning}
        annotations:
          steps: doozer help doc/recover.md#a-node-refuses-clients
          runbook_url: file:///usr/share/doc/doozer/doc/recover.md#a-node-refuses-clients
          summary: >-
            {{ with printf "doozerd_health_info{job=%q,instance=%q,cause='refuses'}" $labels.job $labels.instance | query -}}
            {{ . | first | label "state" }}: {{ . | first | label "why" }}
            {{- else -}} {{ $labels.instance }} is full, and has refused clients or watches in the last 5 minutes {{- end }}
          cure: >-
            {{ with printf "doozerd_health_info{job=%q,instance=%q,cause='refuses'}" $labels.job $labels.instance | query -}}
            {{ . | first | label "cure" }}
            {{- else -}} its log names the limit and the addresses. Raise -max-clients, ulimit -n, -max-clients-host or -max-watches, or give the programs more nodes {{- end }}

      - alert: DoozerWrongSecrets
        expr: increase(doozerd_wrong_secrets_total[10m]) > 50
        labels: {severity: warning}
        annotations:
          steps: doozer help doc/troubleshooting.md#tls-and-secrets
          runbook_url: file:///usr/share/doc/doozer/doc/troubleshooting.md#tls-and-secrets
          summary: "{{ $labels.instance }} got {{ $value | humanize }} wrong secrets in 10 minutes: a client has an old one, or is guessing"
          cure: "find the address in the log of the node, and correct the secret there, or block it"

      - alert: DoozerWritesSlow
        expr: histogram_quantile(0.99, sum by (job, instance, le) (rate(doozerd_write_duration_seconds_bucket[5m]))) > 0.1
        for: 5m
        labels: {severity: warning}
        annotations:
          steps: doozer help doc/recover.md#a-node-is-slow
          runbook_url: file:///usr/share/doc/doozer/doc/recover.md#a-node-is-slow
          summary: "p99 write latency is {{ $value | humanizeDuration }} at {{ $labels.instance }}"
          cure: "if only one node reports this, it may be slow. Otherwise run doozer clients, and check the members' CPUs and disks. For distant members, raise the threshold"

      # Writes do not show one slow disk of three, and the renewals of many sessions can hide slow writes.
      - alert: DoozerDiskSlow
        expr: histogram_quantile(0.99, sum by (job, instance, le) (rate(doozerd_own_journal_sync_duration_seconds_bucket[5m]))) > 0.25
        for: 10m
        labels: {severity: warning}
        annotations:
          steps: doozer help doc/recover.md#a-node-is-slow
          runbook_url: file:///usr/share/doc/doozer/doc/recover.md#a-node-is-slow
          summary: "p99 fsync latency is {{ $value | humanizeDuration }} at {{ $labels.instance }}"
          cure: "look for other load on that disk with iostat -x 1, and for used-up burst credit. Each write waits for a quorum of the disks"

      - alert: DoozerRequestsFail
        expr: sum by (job, instance) (rate(doozerd_request_errors_total{error=~"no quorum|outcome unknown"}[5m])) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          steps: doozer help doc/
            {{- with printf "doozerd_health_info{job=%q,instance=%q}" $labels.job $labels.instance | query -}}
            {{ or (. | first | label "section") "recover.md#find-your-case" }}
            {{- else -}} recover.md#find-your-case {{- end }}
          runbook_url: file:///usr/share/doc/doozer/doc/
            {{- with printf "doozerd_health_info{job=%q,instance=%q}" $labels.job $labels.instance | query -}}
            {{ or (. | first | label "section") "recover.md#find-your-case" }}
            {{- else -}} recover.md#find-your-case {{- end }}
          summary: "{{ $labels.instance }} cannot confirm reads, or does not know the outcome of writes"
          cure: "usually a member has just died. If it lasts, see DoozerNoQuorum"

  - name: doozer-mirrors
    rules:
      - alert: DoozerMirrorsReject
        expr: sum by (job) (doozerd_mirrors_rejecting) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          steps: doozer help doc/watchers.md#when-programs-reject-a-change
          runbook_url: file:///usr/share/doc/doozer/doc/watchers.md#when-programs-reject-a-change
          summary: "{{ $value }} of the mirrors reject their files, so their programs ignore changes, and may fail to restart"
          cure: "run doozer watchers / for the programs and their errors, and correct or undo the change"

  - name: doozer-services
    rules:
      # A service whose servers have all crashed has no files, and so no series. Only Prometheus remembers it, for a day.
      # That absence proves nothing while the nodes omit services, or while no node with quorum has these metrics.
      # A node without quorum can still show a dead server. An unusable instance works, so a failed check next to it is no outage.
      #
      # If the targets have their own label "service", Prometheus renames the gauge's label to "exported_service", and
      # label_replace renames it back. label_join first saves the target's label, so that no two series become equal.
      - alert: DoozerServiceDown
        expr: |
          max by (job, service) (label_replace(label_join(
            max by (job, service, exported_service) (max_over_time(doozerd_service_instances{state=~"healthy|warning|no-check"}[1d])) > 0
              and on (job) (doozerd_services_omitted == 0)
            or max by (job, service, exported_service) (max_over_time(doozerd_service_instances{state=~"healthy|warning|no-check"}[1d])) > 0
              and on (job, service, exported_service) (
                doozerd_service_instances{state="healthy"} and on (job, instance) (doozerd_members_heard >= doozerd_quorum_members)
              )
            or max by (job, service, exported_service) (doozerd_service_instances{state="unhealthy"}) > 0
              unless on (job, service, exported_service) doozerd_service_instances{state="unusable"} > 0,
            "target_service", "", "service"), "service", "$1", "exported_service", "(.+)"))
          and on (job) (doozerd_services_omitted and on (job, instance) (doozerd_members_heard >= doozerd_quorum_members))
          unless on (job, service) label_replace(label_join(
            doozerd_service_instances{state=~"healthy|warning|no-check"} > 0
              and on (job, instance) (doozerd_members_heard >= doozerd_quorum_members),
            "target_service", "", "service"), "service", "$1", "exported_service", "(.+)")
        for: 1m
        labels: {severity: critical}
        annotations:
          steps: doozer help doc/services.md#alerts
          runbook_url: file:///usr/share/doc/doozer/doc/services.md#alerts
          summary: "the service {{ $labels.service }} has no usable instance"
          cure: "run doozer services {{ $labels.service }}. If it lists nothing, doozer services -gone {{ $labels.service }} shows the servers that have left. If you have retired the service, silence this alert for a day"

      - alert: DoozerInstancesUnusable
        expr: |
          max by (job, service) (label_replace(label_join(
            doozerd_service_instances{state="unusable"} and on (job, instance) (doozerd_members_heard >= doozerd_quorum_members),
            "target_service", "", "service"), "service", "$1", "exported_service", "(.+)")) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          steps: doozer help doc/services.md#alerts
          runbook_url: file:///usr/share/doc/doozer/doc/services.md#alerts
          summary: "DNS, templates or Prometheus leave out {{ $value }} of the instances of {{ $labels.service }}"
          cure: "run doozer services {{ $labels.service }}, and correct the address or the path that it gives as the reason"

      - alert: DoozerServicesOmitted
        expr: max by (job) (doozerd_services_omitted) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          steps: doozer help doc/services.md#alerts
          runbook_url: file:///usr/share/doc/doozer/doc/services.md#alerts
          summary: "the metrics leave out {{ $value }} of the services, so DoozerServiceDown can miss an outage"
          cure: "run doozer services, and remove the files and drain marks of retired services. Or monitor /v1/services"

  - name: doozer-backup
    rules:
      - alert: DoozerBackupDown
        expr: up{job="doozer-backup"} == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          steps: doozer help doc/recover.md#the-backup-is-behind
          runbook_url: file:///usr/share/doc/doozer/doc/recover.md#the-backup-is-behind
          summary: "the backup at {{ $labels.instance }} is down"
          cure: "start it: it continues where its files end"

      - alert: DoozerBackupFails
        expr: max by (job, instance, source) (doozer_backup_failing) == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          steps: doozer help doc/backup.md#when-the-backup-fails
          runbook_url: file:///usr/share/doc/doozer/doc/backup.md#when-the-backup-fails
          summary: "the backup at {{ $labels.instance }} fails at: {{ $labels.source }}"
          cure: "disk, space: free space. cluster: all nodes are unreachable. follow: changes cannot be read. keeper: no snapshot can be made, or old files not deleted. report: the cluster refuses the file of -report. verify: its files are damaged, or cannot be read"

      - alert: DoozerBackupBehind
        expr: doozer_backup_lag_seconds > 60 or time() - doozer_backup_snapshot_timestamp_seconds > 2 * 86400
        for: 5m
        labels: {severity: warning}
        annotations:
          steps: doozer help doc/recover.md#the-backup-is-behind
          runbook_url: file:///usr/share/doc/doozer/doc/recover.md#the-backup-is-behind
          summary: "the backup at {{ $labels.instance }} is behind, or has made no snapshot for two days"
          cure: "check its log and its disk"

      # Each restore of the cluster also makes a gap.
      - alert: DoozerBackupGap
        expr: delta(doozer_backup_journal_gaps[1h]) > 0
        labels: {severity: warning}
        annotations:
          steps: doozer help doc/backup.md#when-the-backup-fails
          runbook_url: file:///usr/share/doc/doozer/doc/backup.md#when-the-backup-fails
          summary: "changes are missing in the backup at {{ $labels.instance }}"
          cure: "the backup continues with a new snapshot. One gap is expected after a restore of the cluster, a repair of damage, and a recovery that lost writes. If the backup was away for too long, raise -hist and -histbytes of the nodes"

      - alert: DoozerBackupDamaged
        expr: increase(doozer_backup_repairs_total[1h]) > 0 or delta(doozer_backup_damaged_parts[1h]) > 0
        labels: {severity: warning}
        annotations:
          steps: doozer help doc/backup.md#damage
          runbook_url: file:///usr/share/doc/doozer/doc/backup.md#damage
          summary: "the backup at {{ $labels.instance }} has found damage in its files"
          cure: "it repairs the newest tree automatically, but past revisions can be lost. Check the disk, and replace it if this happens again"

      - alert: DoozerBackupUnverified
        expr: time() - doozer_backup_verified_timestamp_seconds > 2 * 86400
        for: 1d
        labels: {severity: warning}
        annotations:
          steps: doozer help doc/backup.md#damage
          runbook_url: file:///usr/share/doc/doozer/doc/backup.md#damage
          summary: "the backup at {{ $labels.instance }} has not verified its files for three days, or in the day since its start"
          cure: "check its log, and run doozer-backup verify"

  - name: doozer-etcd
    rules:
      - alert: DoozerEtcdDown
        expr: up{job="doozer-etcd"} == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          steps: doozer help doc/etcd.md#a-separate-doozer-etcd
          runbook_url: file:///usr/share/doc/doozer/doc/etcd.md#a-separate-doozer-etcd
          summary: "the doozer-etcd at {{ $labels.instance }} is unreachable"
          cure: "start it again. Its programs use their other endpoints meanwhile"

      - alert: DoozerEtcdNoCluster
        expr: doozer_etcd_cluster_revision == -1
        for: 1m
        labels: {severity: critical}
        annotations:
          steps: doozer help doc/etcd.md#a-separate-doozer-etcd
          runbook_url: file:///usr/share/doc/doozer/doc/etcd.md#a-separate-doozer-etcd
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
          steps: doozer help doc/etcd.md#a-separate-doozer-etcd
          runbook_url: file:///usr/share/doc/doozer/doc/etcd.md#a-separate-doozer-etcd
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
          steps: doozer help doc/recover.md#a-node-is-slow
          runbook_url: file:///usr/share/doc/doozer/doc/recover.md#a-node-is-slow
          summary: "p99 call latency is {{ $value | humanizeDuration }} at the doozer-etcd {{ $labels.instance }}"
          cure: "see DoozerWritesSlow. If the nodes are fast, look at the CPU of this machine, and for programs that read large ranges"
