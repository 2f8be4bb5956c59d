# For promtool test rules. Each alert stays quiet in a case close to its threshold, and then fires.
rule_files: [../redis.yaml]
tests:
  - interval: 1m
    input_series:
      - series: quorate_call_duration_seconds_count{protocol="redis",call="set"}
        values: 0+600x51
      - series: quorate_call_errors_total{protocol="redis",call="set"}
        values: 0+24x20 660+180x30
    alert_rule_test:
      - {alertname: QuorateRedisErrors, eval_time: 20m, exp_alerts: []}
      - alertname: QuorateRedisErrors
        eval_time: 40m
        exp_alerts:
          - exp_labels: {severity: warning}
            exp_annotations:
              summary: "more than 5 % of Redis commands fail"
              runbook: docs/operate/troubleshooting.md

  - interval: 1m
    input_series:
      - series: quorate_call_duration_seconds_bucket{protocol="redis",call="set",le="0.268435456"}
        values: 0+600x20 12540+540x30
      - series: quorate_call_duration_seconds_bucket{protocol="redis",call="set",le="4.294967296"}
        values: 0+600x51
      - series: quorate_call_duration_seconds_bucket{protocol="redis",call="set",le="+Inf"}
        values: 0+600x51
      - series: quorate_call_duration_seconds_bucket{protocol="redis",call="blpop",le="0.268435456"}
        values: 0x51
      - series: quorate_call_duration_seconds_bucket{protocol="redis",call="blpop",le="4.294967296"}
        values: 0+600x51
      - series: quorate_call_duration_seconds_bucket{protocol="redis",call="blpop",le="+Inf"}
        values: 0+600x51
    alert_rule_test:
      - {alertname: QuorateRedisSlow, eval_time: 20m, exp_alerts: []}
      - alertname: QuorateRedisSlow
        eval_time: 40m
        exp_alerts:
          - exp_labels: {severity: warning}
            exp_annotations:
              summary: "the p99 latency of Redis commands is above 500 ms"
              runbook: docs/operate/troubleshooting.md
