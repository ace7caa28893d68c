# For promtool test rules: when alerts fire.
rule_files: [../../../../doc/prometheus/alerts.yml]
tests:
  - name: one refused client raises an alert, which ends by itself
    interval: 1m
    input_series:
      - series: doozerd_clients_refused_total{job="doozer", instance="a:8080"}
        values: 0 0 0 1x20
    alert_rule_test:
      - {eval_time: 2m, alertname: DoozerNodeRefuses, exp_alerts: []}
      - eval_time: 3m
        alertname: DoozerNodeRefuses
        exp_alerts:
          - exp_labels: {severity: warning, job: doozer, instance: "a:8080"}
            exp_annotations:
              steps: doozer help doc/recover.md#a-node-refuses-clients
              runbook_url: file:///usr/share/doc/doozer/doc/recover.md#a-node-refuses-clients
              summary: "a:8080 is full, and has refused clients or watches in the last 5 minutes"
              cure: "its log names the limit and the addresses. Raise -max-clients, ulimit -n, -max-clients-host or -max-watches, or give the programs more nodes"
      - {eval_time: 10m, alertname: DoozerNodeRefuses, exp_alerts: []}

  - name: an expired certificate has other words than one that expires soon
    interval: 1m
    input_series:
      - series: doozerd_certificate_expires_seconds{job="doozer", instance="a"}
        values: 90x3
    alert_rule_test:
      - eval_time: 1m
        alertname: DoozerCertificateExpires
        exp_alerts:
          - exp_labels: {severity: warning, job: doozer, instance: a}
            exp_annotations:
              steps: doozer help doc/recover.md#a-certificate-expires
              runbook_url: file:///usr/share/doc/doozer/doc/recover.md#a-certificate-expires
              summary: "the certificate of a expires in 30s: new connections will then fail"
              cure: "overwrite the files of the certificate, and find out why it was not renewed"
      - eval_time: 2m
        alertname: DoozerCertificateExpires
        exp_alerts:
          - exp_labels: {severity: warning, job: doozer, instance: a}
            exp_annotations:
              steps: doozer help doc/recover.md#a-certificate-expires
              runbook_url: file:///usr/share/doc/doozer/doc/recover.md#a-certificate-expires
              summary: "the certificate of a has expired: new connections fail"
              cure: "overwrite the files of the certificate, and find out why it was not renewed"

  - name: two clusters are one critical alert, although clients are served
    interval: 1m
    input_series:
      - {series: 'doozerd_health_info{job="doozer", instance="a", state="at risk", cause="conflict", why="met", cure="decide"}', values: 1x5}
    alert_rule_test:
      - {eval_time: 3m, alertname: DoozerAtRisk, exp_alerts: []}
      - eval_time: 1m
        alertname: DoozerTwoClusters
        exp_alerts:
          - exp_labels: {severity: critical, job: doozer}
            exp_annotations:
              steps: doozer help doc/recover.md#two-clusters-have-met
              runbook_url: file:///usr/share/doc/doozer/doc/recover.md#two-clusters-have-met
              summary: "at risk: met"
              cure: decide

  - name: an outage is critical, with the words of a node that waits, also when these change
    interval: 15s
    input_series:
      - {series: 'up{job="doozer", instance="a"}', values: 1x20}
      - {series: 'up{job="doozer", instance="b"}', values: 0x20}
      - {series: 'doozerd_health{job="doozer", instance="a"}', values: 2x20}
      - {series: 'doozerd_health_info{job="doozer", instance="a", state="down", why="first", cure="wait"}', values: 1 1 stale}
      - {series: 'doozerd_health_info{job="doozer", instance="a", state="down", why="second", cure="start b"}', values: _ _ 1x18}
    alert_rule_test:
      - eval_time: 1m
        alertname: DoozerDown
        exp_alerts:
          - exp_labels: {severity: critical, job: doozer}
            exp_annotations:
              steps: doozer help doc/recover.md#find-your-case
              runbook_url: file:///usr/share/doc/doozer/doc/recover.md#find-your-case
              summary: "down: second"
              cure: start b

  - name: an alert names the section for its cause, or else the index of the cases
    interval: 1m
    input_series:
      - {series: 'up{job="doozer", instance="a"}', values: 1x5}
      - {series: 'doozerd_health_info{job="doozer", instance="a", state="down", cause="waits", why="w", cure="c", section="recover.md#nodes-wait"}', values: 1x5}
      - {series: 'doozerd_health_info{job="doozer", instance="b", state="at risk", cause="etcd", why="w", cure="c", section="troubleshooting.md#etcds-port-does-not-work"}', values: 1x5}
      - {series: 'doozerd_health_info{job="doozer", instance="c", state="at risk", cause="backup", why="w", cure="c"}', values: 1x5}
      - {series: 'doozerd_health_info{job="doozer", instance="c", state="at risk", cause="memory", why="w", cure="c", section="recover.md#a-node-lacks-memory"}', values: 1x5}
    alert_rule_test:
      - eval_time: 3m
        alertname: DoozerDown
        exp_alerts:
          - exp_labels: {severity: critical, job: doozer}
            exp_annotations:
              steps: doozer help doc/recover.md#nodes-wait
              runbook_url: file:///usr/share/doc/doozer/doc/recover.md#nodes-wait
              summary: "down: w"
              cure: c
      - eval_time: 3m
        alertname: DoozerAtRisk
        exp_alerts:
          - exp_labels: {severity: warning, job: doozer, cause: etcd}
            exp_annotations:
              steps: doozer help doc/troubleshooting.md#etcds-port-does-not-work
              runbook_url: file:///usr/share/doc/doozer/doc/troubleshooting.md#etcds-port-does-not-work
              summary: "at risk: w"
              cure: c
          - exp_labels: {severity: warning, job: doozer, cause: memory}
            exp_annotations:
              steps: doozer help doc/recover.md#a-node-lacks-memory
              runbook_url: file:///usr/share/doc/doozer/doc/recover.md#a-node-lacks-memory
              summary: "at risk: w"
              cure: c
          - exp_labels: {severity: warning, job: doozer, cause: backup}
            exp_annotations:
              steps: doozer help doc/recover.md#find-your-case
              runbook_url: file:///usr/share/doc/doozer/doc/recover.md#find-your-case
              summary: "at risk: w"
              cure: c

  - name: a node that is cut off is one warning, until the others lose their majority, too
    interval: 1m
    input_series:
      - {series: 'up{job="doozer", instance="a"}', values: 1x30}
      - {series: 'doozerd_health{job="doozer", instance="a"}', values: 1x9 2x20}
      - {series: 'doozerd_members_heard{job="doozer", instance="a"}', values: 3x9 1x20}
      - {series: 'doozerd_quorum_members{job="doozer", instance="a"}', values: 2x30}
      - {series: 'doozerd_durable_behind_seconds{job="doozer", instance="a"}', values: 0x30}
      - {series: 'doozerd_journal_behind_seconds{job="doozer", instance="a"}', values: 0x30}
      - {series: 'doozerd_member_silent_seconds{job="doozer", instance="a"}', values: 0x30}
      - {series: 'up{job="doozer", instance="cut"}', values: 1x30}
      - {series: 'doozerd_members_heard{job="doozer", instance="cut"}', values: 0x30}
      - {series: 'doozerd_quorum_members{job="doozer", instance="cut"}', values: 2x30}
      - {series: 'doozerd_durable_behind_seconds{job="doozer", instance="cut"}', values: 0+60x30}
      - {series: 'doozerd_journal_behind_seconds{job="doozer", instance="cut"}', values: 0+60x30}
      - {series: 'doozerd_member_silent_seconds{job="doozer", instance="cut"}', values: 0+60x30}
    alert_rule_test:
      - {eval_time: 9m, alertname: DoozerDown, exp_alerts: []}
      - {eval_time: 9m, alertname: DoozerNoQuorum, exp_alerts: []}
      - {eval_time: 9m, alertname: DoozerNotDurable, exp_alerts: []}
      - {eval_time: 9m, alertname: DoozerJournalBehind, exp_alerts: []}
      - {eval_time: 9m, alertname: DoozerMemberSilent, exp_alerts: []}
      - {eval_time: 9m, alertname: DoozerNoTargets, exp_alerts: []}
      - eval_time: 9m
        alertname: DoozerNodeCutOff
        exp_alerts:
          - exp_labels: {severity: warning, job: doozer, instance: cut}
            exp_annotations:
              steps: doozer help doc/recover.md#a-member-is-cut-off
              runbook_url: file:///usr/share/doc/doozer/doc/recover.md#a-member-is-cut-off
              summary: "cut has lost quorum and accepts no writes, while other nodes have quorum"
              cure: "Repair the network between this node and the members, in both directions"
      - {eval_time: 12m, alertname: DoozerNodeCutOff, exp_alerts: []}
    promql_expr_test:
      - expr: count(ALERTS{alertname="DoozerNoQuorum", alertstate="firing"})
        eval_time: 12m
        exp_samples: [{labels: "{}", value: 2}]

  - name: a node that hears a majority raises the alerts about members and journals
    interval: 1m
    input_series:
      - {series: 'up{job="doozer", instance="a"}', values: 1x30}
      - {series: 'doozerd_members_heard{job="doozer", instance="a"}', values: 3x30}
      - {series: 'doozerd_quorum_members{job="doozer", instance="a"}', values: 2x30}
      - {series: 'doozerd_durable_behind_seconds{job="doozer", instance="a"}', values: 0+60x30}
      - {series: 'doozerd_journal_behind_seconds{job="doozer", instance="a"}', values: 0+60x30}
      - {series: 'doozerd_member_silent_seconds{job="doozer", instance="a"}', values: 0+60x30}
      - {series: 'doozerd_health_info{job="doozer", instance="a", cause="slot"}', values: 1x30}
    promql_expr_test:
      - expr: count(ALERTS{alertname=~"Doozer(NotDurable|JournalBehind|MemberSilent|SlotFree)", alertstate="firing"})
        eval_time: 9m
        exp_samples: [{labels: "{}", value: 4}]

  - name: an outage is critical if the nodes are no targets any more
    interval: 1m
    input_series:
      - {series: 'up{job="doozer", instance="a"}', values: 1 1 stale}
    promql_expr_test:
      - expr: count(ALERTS{alertname="DoozerNoTargets", alertstate="firing", severity="critical"})
        eval_time: 8m
        exp_samples: [{labels: "{}", value: 1}]

  - name: damage raises an alert for an hour, and so do files that are not verified for days
    interval: 1m
    input_series:
      - {series: 'doozerd_own_journal_repairs_total{job="doozer", instance="a"}', values: 0x5 1x90}
      - {series: 'doozer_backup_damaged_parts{job="doozer-backup", instance="b"}', values: 0x5 1x90}
      - {series: 'doozer_backup_verified_timestamp_seconds{job="doozer-backup", instance="b"}', values: -200000x90}
      - {series: 'doozerd_own_journal_verified_timestamp_seconds{job="doozer", instance="a"}', values: 0+60x90}
    promql_expr_test:
      - expr: count(ALERTS{alertname=~"Doozer(Journal|Backup)Damaged", alertstate="firing"})
        eval_time: 9m
        exp_samples: [{labels: "{}", value: 2}]
      - expr: count by (alertname) (ALERTS{alertname=~"Doozer(Journal|Backup)(Damaged|Unverified)"})
        eval_time: 80m
        exp_samples: [{labels: '{alertname="DoozerBackupUnverified"}', value: 1}]

  - name: a node that has missed a recovery is no second cluster, until it has a quorum
    interval: 1m
    input_series:
      - {series: 'doozerd_cluster_info{job="doozer", instance="a", id="new"}', values: 1x20}
      - {series: 'doozerd_members_heard{job="doozer", instance="a"}', values: 2x20}
      - {series: 'doozerd_quorum_members{job="doozer", instance="a"}', values: 2x20}
      - {series: 'doozerd_cluster_info{job="doozer", instance="b", id="old"}', values: 1x20}
      - {series: 'doozerd_members_heard{job="doozer", instance="b"}', values: 1x10 2x9}
      - {series: 'doozerd_quorum_members{job="doozer", instance="b"}', values: 2x20}
    alert_rule_test:
      - {eval_time: 12m, alertname: DoozerMixedClusters, exp_alerts: []}
    promql_expr_test:
      - expr: count(ALERTS{alertname="DoozerMixedClusters", alertstate="firing"})
        eval_time: 13m
        exp_samples: [{labels: "{}", value: 1}]

  - name: mirrors that reject their files raise one alert, also while they move to another node
    interval: 30s
    input_series:
      - {series: 'doozerd_mirrors_rejecting{job="doozer", instance="a"}', values: 0 2 2 0x7}
      - {series: 'doozerd_mirrors_rejecting{job="doozer", instance="b"}', values: 0 1 1 3x4 0x2}
      - {series: 'doozerd_health_info{job="doozer", instance="b", state="at risk", cause="rejected"}', values: _ 1x6 stale}
      - {series: 'up{job="doozer", instance="b"}', values: 1x10}
      - {series: 'doozerd_health{job="doozer", instance="b"}', values: 0 1x6 0x2}
    alert_rule_test:
      - {eval_time: 1m, alertname: DoozerMirrorsReject, exp_alerts: []}
      - {eval_time: 5m, alertname: DoozerMirrorsReject, exp_alerts: []}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 2m
        exp_samples: [{labels: '{alertname="DoozerMirrorsReject"}', value: 1}]
