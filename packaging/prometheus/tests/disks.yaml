# For promtool test rules. Each alert stays quiet in a case close to its threshold, and then fires.
rule_files: [../disks.yaml]
tests:
  - interval: 1m
    input_series:
      - series: quorate_damage_found_total{instance="n1",kind="table"}
        values: 0x10 1x10
      - series: process_start_time_seconds{instance="n1"}
        values: 0x21
    alert_rule_test:
      - {alertname: QuorateDamageFound, eval_time: 10m, exp_alerts: []}
      - alertname: QuorateDamageFound
        eval_time: 12m
        exp_alerts:
          - exp_labels: {severity: warning, instance: n1, kind: table}
            exp_annotations:
              summary: "n1 has found corruption in a file of kind table: check its disk"
              runbook: docs/operate/troubleshooting.md

  - interval: 1m
    input_series:
      - series: quorate_damage_unrepaired{instance="n1"}
        values: 1x20 0 1x40
    alert_rule_test:
      - {alertname: QuorateDamageUnrepaired, eval_time: 40m, exp_alerts: []}
      - alertname: QuorateDamageUnrepaired
        eval_time: 55m
        exp_alerts:
          - exp_labels: {severity: critical, instance: n1}
            exp_annotations:
              summary: "n1 has corruption that is not repaired: its log says why"
              runbook: docs/operate/troubleshooting.md

  - interval: 1m
    input_series:
      - series: quorate_scrub_timestamp_seconds{instance="n1"}
        values: -3448800x240
    alert_rule_test:
      - {alertname: QuorateScrubOverdue, eval_time: 2h, exp_alerts: []}
      - alertname: QuorateScrubOverdue
        eval_time: 4h
        exp_alerts:
          - exp_labels: {severity: warning, instance: n1}
            exp_annotations:
              summary: "n1 has not scrubbed its files for 40 days"
              runbook: docs/operate/troubleshooting.md

  - interval: 1m
    input_series:
      - series: quorate_disk_free_bytes{instance="n1",kind="topics"}
        values: 100000-100x120 87500-500x120
    alert_rule_test:
      - {alertname: QuorateDiskFullSoon, eval_time: 2h, exp_alerts: []}
      - alertname: QuorateDiskFullSoon
        eval_time: 4h
        exp_alerts:
          - exp_labels: {severity: warning, instance: n1, kind: topics}
            exp_annotations:
              summary: "at this rate, n1 will reject writes within six hours: free space on its disk"
              runbook: docs/operate/troubleshooting.md

  - interval: 1m
    input_series:
      - series: quorate_writes_refused{instance="n1",kind="topics"}
        values: 0x9 1 0 1x10
    alert_rule_test:
      - {alertname: QuorateWritesRefused, eval_time: 10m, exp_alerts: []}
      - alertname: QuorateWritesRefused
        eval_time: 14m
        exp_alerts:
          - exp_labels: {severity: critical, instance: n1, kind: topics}
            exp_annotations:
              summary: "n1 has no space for writes to topics: delete data, or enlarge disk or quota"
              runbook: docs/operate/troubleshooting.md

  - interval: 1m
    input_series:
      - series: quorate_storage_used_bytes{instance="n1",name="topics"}
        values: 90x10 91x10
      - series: quorate_budget_limit_bytes{instance="n1",name="topics",policy="noeviction"}
        values: 100x21
      - series: quorate_storage_used_bytes{instance="n1",name="redis"}
        values: 99x21
      - series: quorate_budget_limit_bytes{instance="n1",name="redis",policy="allkeys-lru"}
        values: 100x21
    alert_rule_test:
      - {alertname: QuorateBudgetNearlyUsed, eval_time: 10m, exp_alerts: []}
      - alertname: QuorateBudgetNearlyUsed
        eval_time: 18m
        exp_alerts:
          - exp_labels: {severity: warning, name: topics}
            exp_annotations:
              summary: "topics uses over 90 % of its storage budget: delete data, or raise the budget"
              runbook: docs/operate/troubleshooting.md
