# For promtool test rules: when the alerts about services fire. A case takes a day, so the rules are evaluated rarely.
rule_files: [../../../../doc/prometheus/alerts.yml]
evaluation_interval: 10m
tests:
  - name: a service without files is down for a day, also while a node without quorum still shows it
    interval: 5m
    input_series:
      - {series: 'doozerd_service_instances{job="doozer", instance="a", service="web", state="healthy"}', values: 2 2 stale}
      - {series: 'doozerd_services_omitted{job="doozer", instance="a"}', values: 0x300}
      - {series: 'doozerd_members_heard{job="doozer", instance="a"}', values: 2x300}
      - {series: 'doozerd_quorum_members{job="doozer", instance="a"}', values: 2x300}
      - {series: 'doozerd_service_instances{job="doozer", instance="b", service="web", state="healthy"}', values: 2x5 stale}
      - {series: 'doozerd_members_heard{job="doozer", instance="b"}', values: 1x5}
      - {series: 'doozerd_quorum_members{job="doozer", instance="b"}', values: 2x5}
    alert_rule_test:
      - {eval_time: 5m, alertname: DoozerServiceDown, exp_alerts: []}
      - eval_time: 25m
        alertname: DoozerServiceDown
        exp_alerts: &webIsDown
          - exp_labels: {severity: critical, job: doozer, service: web}
            exp_annotations:
              steps: doozer help doc/services.md#alerts
              runbook_url: file:///usr/share/doc/doozer/doc/services.md#alerts
              summary: "the service web has no usable instance"
              cure: "run doozer services web. If it lists nothing, doozer services -gone web shows the servers that have left. If you have retired the service, silence this alert for a day"
      - {eval_time: 23h, alertname: DoozerServiceDown, exp_alerts: *webIsDown}
      - {eval_time: 24h40m, alertname: DoozerServiceDown, exp_alerts: []}

  - name: a service whose instances all warn is not down
    interval: 5m
    input_series:
      - {series: 'doozerd_service_instances{job="doozer", instance="a", service="web", state="healthy"}', values: 2 0x9}
      - {series: 'doozerd_service_instances{job="doozer", instance="a", service="web", state="warning"}', values: 0 2x9}
      - {series: 'doozerd_services_omitted{job="doozer", instance="a"}', values: 0x9}
      - {series: 'doozerd_members_heard{job="doozer", instance="a"}', values: 2x9}
      - {series: 'doozerd_quorum_members{job="doozer", instance="a"}', values: 2x9}
    alert_rule_test:
      - {eval_time: 25m, alertname: DoozerServiceDown, exp_alerts: []}

  - name: an omitted service is not down, but one that was never healthy is
    interval: 5m
    input_series:
      - {series: 'doozerd_service_instances{job="doozer", instance="a", service="zoo", state="healthy"}', values: 1 stale}
      - {series: 'doozerd_service_instances{job="doozer", instance="a", service="web", state="unhealthy"}', values: 1x9}
      - {series: 'doozerd_services_omitted{job="doozer", instance="a"}', values: 0 1x9}
      - {series: 'doozerd_members_heard{job="doozer", instance="a"}', values: 2x9}
      - {series: 'doozerd_quorum_members{job="doozer", instance="a"}', values: 2x9}
    alert_rule_test:
      - {eval_time: 25m, alertname: DoozerServiceDown, exp_alerts: *webIsDown}
      - eval_time: 25m
        alertname: DoozerServicesOmitted
        exp_alerts:
          - exp_labels: {severity: warning, job: doozer}
            exp_annotations:
              steps: doozer help doc/services.md#alerts
              runbook_url: file:///usr/share/doc/doozer/doc/services.md#alerts
              summary: "the metrics leave out 1 of the services, so DoozerServiceDown can miss an outage"
              cure: "run doozer services, and remove the files and drain marks of retired services. Or monitor /v1/services"

  - name: a service that was never usable is down only when all its checks fail
    interval: 5m
    input_series:
      - {series: 'doozerd_service_instances{job="doozer", instance="a", service="web", state="unusable"}', values: 9x5 0x6}
      - {series: 'doozerd_service_instances{job="doozer", instance="a", service="web", state="unhealthy"}', values: 1x5 10x6}
      - {series: 'doozerd_services_omitted{job="doozer", instance="a"}', values: 0x12}
      - {series: 'doozerd_members_heard{job="doozer", instance="a"}', values: 2x12}
      - {series: 'doozerd_quorum_members{job="doozer", instance="a"}', values: 2x12}
    alert_rule_test:
      - {eval_time: 25m, alertname: DoozerServiceDown, exp_alerts: []}
      - {eval_time: 55m, alertname: DoozerServiceDown, exp_alerts: *webIsDown}

  - name: a service that has a series is down also while others are omitted
    interval: 5m
    input_series:
      - {series: 'doozerd_service_instances{job="doozer", instance="a", service="web", state="healthy"}', values: 1 0x9}
      - {series: 'doozerd_service_instances{job="doozer", instance="a", service="web", state="drained"}', values: 0 1x9}
      - {series: 'doozerd_services_omitted{job="doozer", instance="a"}', values: 1x9}
      - {series: 'doozerd_members_heard{job="doozer", instance="a"}', values: 2x9}
      - {series: 'doozerd_quorum_members{job="doozer", instance="a"}', values: 2x9}
    alert_rule_test:
      - {eval_time: 25m, alertname: DoozerServiceDown, exp_alerts: *webIsDown}

  - name: no service is down when all nodes are gone
    interval: 5m
    input_series:
      - {series: 'doozerd_service_instances{job="doozer", instance="a", service="web", state="healthy"}', values: 1 stale}
      - {series: 'doozerd_services_omitted{job="doozer", instance="a"}', values: 0 stale}
      - {series: 'doozerd_members_heard{job="doozer", instance="a"}', values: 2 stale}
      - {series: 'doozerd_quorum_members{job="doozer", instance="a"}', values: 2 stale}
    alert_rule_test:
      - {eval_time: 15m, alertname: DoozerServiceDown, exp_alerts: []}
      - {eval_time: 25m, alertname: DoozerServiceDown, exp_alerts: []}

  - name: the loss of a node neither ends an alert nor starts one
    interval: 5m
    input_series:
      - {series: 'doozerd_service_instances{job="doozer", instance="a", service="web", state="healthy"}', values: 1 stale}
      - {series: 'doozerd_service_instances{job="doozer", instance="a", service="api", state="healthy"}', values: 1x12}
      - {series: 'doozerd_services_omitted{job="doozer", instance="a"}', values: 0x12}
      - {series: 'doozerd_members_heard{job="doozer", instance="a"}', values: 3x5 2x6}
      - {series: 'doozerd_quorum_members{job="doozer", instance="a"}', values: 2x12}
      - {series: 'doozerd_service_instances{job="doozer", instance="b", service="web", state="healthy"}', values: 1 stale}
      - {series: 'doozerd_service_instances{job="doozer", instance="b", service="api", state="healthy"}', values: 1x5 stale}
      - {series: 'doozerd_services_omitted{job="doozer", instance="b"}', values: 0x5 stale}
      - {series: 'doozerd_members_heard{job="doozer", instance="b"}', values: 3x5 stale}
      - {series: 'doozerd_quorum_members{job="doozer", instance="b"}', values: 2x5 stale}
    alert_rule_test:
      - {eval_time: 25m, alertname: DoozerServiceDown, exp_alerts: *webIsDown}
      - {eval_time: 35m, alertname: DoozerServiceDown, exp_alerts: *webIsDown}
      - {eval_time: 55m, alertname: DoozerServiceDown, exp_alerts: *webIsDown}

  - name: the alerts name the service if the targets get their own label "service", and if that label changes
    interval: 5m
    input_series:
      - {series: 'doozerd_service_instances{job="doozer", instance="a", service="api", state="healthy"}', values: 1 stale}
      - {series: 'doozerd_service_instances{job="doozer", instance="a", service="old", exported_service="api", state="healthy"}', values: _ 1 stale}
      - {series: 'doozerd_service_instances{job="doozer", instance="a", service="new", exported_service="api", state="healthy"}', values: _ _ 1x9}
      - {series: 'doozerd_service_instances{job="doozer", instance="a", service="new", exported_service="api", state="unusable"}', values: _ _ 2x9}
      - {series: 'doozerd_service_instances{job="doozer", instance="a", service="new", exported_service="web", state="healthy"}', values: _ _ 1 stale}
      - {series: 'doozerd_services_omitted{job="doozer", instance="a", service="new"}', values: _ _ 0x9}
      - {series: 'doozerd_members_heard{job="doozer", instance="a", service="new"}', values: _ _ 2x9}
      - {series: 'doozerd_quorum_members{job="doozer", instance="a", service="new"}', values: _ _ 2x9}
    alert_rule_test:
      - {eval_time: 35m, alertname: DoozerServiceDown, exp_alerts: *webIsDown}
      - eval_time: 35m
        alertname: DoozerInstancesUnusable
        exp_alerts:
          - exp_labels: {severity: warning, job: doozer, service: api}
            exp_annotations:
              steps: doozer help doc/services.md#alerts
              runbook_url: file:///usr/share/doc/doozer/doc/services.md#alerts
              summary: "DNS, templates or Prometheus leave out 2 of the instances of api"
              cure: "run doozer services api, and correct the address or the path that it gives as the reason"
