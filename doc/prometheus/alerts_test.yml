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
