# For promtool test rules. Each alert stays quiet in a case close to its threshold, and then fires.
rule_files: [../available.yaml]
tests:
  - interval: 1m
    input_series:
      - series: quorate_available_silence_seconds{instance="n1",peer="n3"}
        values: 0+60x10
    alert_rule_test:
      - {alertname: QuorateAvailableMemberSilent, eval_time: 3m, exp_alerts: []}
      - alertname: QuorateAvailableMemberSilent
        eval_time: 4m
        exp_alerts:
          - exp_labels: {severity: warning, instance: n1, peer: n3}
            exp_annotations:
              summary: "n1 and n3 have not replicated active-active writes for 4m 0s"
              runbook: docs/operate/troubleshooting.md

  - interval: 1m
    input_series:
      - series: quorate_available_log_bytes{instance="n1"}
        values: 79x10 90x10
      - series: quorate_available_log_limit_bytes{instance="n1"}
        values: 100x21
    alert_rule_test:
      - {alertname: QuorateAvailableLogNearLimit, eval_time: 10m, exp_alerts: []}
      - alertname: QuorateAvailableLogNearLimit
        eval_time: 18m
        exp_alerts:
          - exp_labels: {severity: warning, instance: n1}
            exp_annotations:
              summary: "n1 has used 90% of its active-active log for unreachable nodes: start or remove them"
              runbook: docs/operate/troubleshooting.md
