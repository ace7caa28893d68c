# For promtool test rules: when alerts fire.
rule_files: [alerts.yml]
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
              summary: "a:8080 is full, and has refused clients or watches in the last 5 minutes"
              cure: "its log names the limit and the addresses. Raise -max-clients, ulimit -n, -max-clients-host or -max-watches, or give the programs more nodes"
      - {eval_time: 10m, alertname: DoozerNodeRefuses, exp_alerts: []}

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
            exp_annotations: {summary: "down: second", cure: start b}

  - name: a node that waits is no outage while a node of an older release has a majority
    interval: 15s
    input_series:
      - {series: 'up{job="doozer", instance="a"}', values: 1x20}
      - {series: 'doozerd_health{job="doozer", instance="a"}', values: 2x20}
      - {series: 'doozerd_members_heard{job="doozer", instance="b"}', values: 2x20}
      - {series: 'doozerd_quorum_members{job="doozer", instance="b"}', values: 2x20}
    alert_rule_test:
      - {eval_time: 4m, alertname: DoozerDown, exp_alerts: []}
