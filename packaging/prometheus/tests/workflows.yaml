# For promtool test rules. Each alert stays quiet in a case close to its threshold, and then fires.
rule_files: [../workflows.yaml]
tests:
  - interval: 1m
    input_series:
      - series: quorate_workflows_stuck{instance="n1",namespace="default"}
        values: 0x11 3x8 0 3x20
    alert_rule_test:
      - {alertname: QuorateWorkflowsStuck, eval_time: 20m, exp_alerts: []}
      - alertname: QuorateWorkflowsStuck
        eval_time: 35m
        exp_alerts:
          - exp_labels: {severity: warning, namespace: default}
            exp_annotations:
              summary: "3 workflows of default are stuck: quorate workflows --stuck says why"
              runbook: docs/operate/troubleshooting.md

  - interval: 1m
    input_series:
      - series: quorate_workflow_tasks_without_worker{instance="n1",namespace="default",queue="payments"}
        values: 0x6 2x3 0 2x10
    alert_rule_test:
      - {alertname: QuorateTasksWithoutWorker, eval_time: 10m, exp_alerts: []}
      - alertname: QuorateTasksWithoutWorker
        eval_time: 18m
        exp_alerts:
          - exp_labels: {severity: warning, namespace: default, queue: payments}
            exp_annotations:
              summary: "no worker takes the tasks of payments in default: start one"
              runbook: docs/operate/troubleshooting.md

  - interval: 1m
    input_series:
      - series: quorate_workflow_breakers_open{instance="n1",namespace="default",queue="payments"}
        values: 0x6 1x3 0 1x10
    alert_rule_test:
      - {alertname: QuorateBreakerOpen, eval_time: 10m, exp_alerts: []}
      - alertname: QuorateBreakerOpen
        eval_time: 18m
        exp_alerts:
          - exp_labels: {severity: warning, namespace: default, queue: payments}
            exp_annotations:
              summary: "a circuit breaker of payments in default is open: quorate queue show names it"
              runbook: docs/operate/troubleshooting.md

  - interval: 1m
    input_series:
      - series: quorate_call_duration_seconds_count{protocol="temporal",call="StartWorkflowExecution"}
        values: 0+600x51
      - series: quorate_call_errors_total{protocol="temporal",call="StartWorkflowExecution"}
        values: 0+48x20 1140+180x30
    alert_rule_test:
      - {alertname: QuorateTemporalErrors, eval_time: 20m, exp_alerts: []}
      - alertname: QuorateTemporalErrors
        eval_time: 40m
        exp_alerts:
          - exp_labels: {severity: warning}
            exp_annotations:
              summary: "more than 10 % of Temporal requests fail"
              runbook: docs/operate/troubleshooting.md

  - interval: 1m
    input_series:
      - series: quorate_call_duration_seconds_bucket{protocol="temporal",call="StartWorkflowExecution",le="0.268435456"}
        values: 0+600x20 12540+540x30
      - series: quorate_call_duration_seconds_bucket{protocol="temporal",call="StartWorkflowExecution",le="4.294967296"}
        values: 0+600x51
      - series: quorate_call_duration_seconds_bucket{protocol="temporal",call="StartWorkflowExecution",le="+Inf"}
        values: 0+600x51
      - series: quorate_call_duration_seconds_bucket{protocol="temporal",call="PollActivityTaskQueue",le="0.268435456"}
        values: 0x51
      - series: quorate_call_duration_seconds_bucket{protocol="temporal",call="PollActivityTaskQueue",le="4.294967296"}
        values: 0+600x51
      - series: quorate_call_duration_seconds_bucket{protocol="temporal",call="PollActivityTaskQueue",le="+Inf"}
        values: 0+600x51
    alert_rule_test:
      - {alertname: QuorateTemporalSlow, eval_time: 20m, exp_alerts: []}
      - alertname: QuorateTemporalSlow
        eval_time: 40m
        exp_alerts:
          - exp_labels: {severity: warning}
            exp_annotations:
              summary: "the p99 latency of workflow writes is above 500 ms"
              runbook: docs/operate/troubleshooting.md
