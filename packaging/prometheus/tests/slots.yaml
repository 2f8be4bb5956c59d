# For promtool test rules. Each alert stays quiet in a case close to its threshold, and then fires.
rule_files: [../slots.yaml]
tests:
  - interval: 1m
    input_series:
      - series: quorate_slots_lost_ranges{job="quorate",instance="n1"}
        values: 0 0 64
    alert_rule_test:
      - {alertname: QuorateSlotsLost, eval_time: 1m, exp_alerts: []}
      - alertname: QuorateSlotsLost
        eval_time: 2m
        exp_alerts:
          - exp_labels: {severity: critical, job: quorate}
            exp_annotations:
              summary: "64 Redis Cluster slot ranges have lost their keys: see quorate slots"
              runbook: docs/operate/troubleshooting.md

  - interval: 1m
    input_series:
      - series: quorate_slots_moving_ranges{instance="n1"}
        values: 64-1x40 24+0x60
    alert_rule_test:
      - {alertname: QuorateSlotsStuck, eval_time: 65m, exp_alerts: []}
      - alertname: QuorateSlotsStuck
        eval_time: 80m
        exp_alerts:
          - exp_labels: {severity: warning, instance: n1}
            exp_annotations:
              summary: "n1 has seen no slot migration finish for half an hour: see quorate slots"
              runbook: docs/operate/troubleshooting.md
