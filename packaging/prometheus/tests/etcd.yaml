# For promtool test rules. Each alert stays quiet in a case close to its threshold, and then fires.
rule_files: [../etcd.yaml]
tests:
  - interval: 1m
    input_series:
      - series: grpc_server_handled_total{job="quorate",grpc_type="unary",grpc_code="NotFound"}
        values: 0+600x51
      - series: grpc_server_handled_total{job="quorate",grpc_type="unary",grpc_code="Unavailable"}
        values: 0+20x20 500+100x30
    alert_rule_test:
      - {alertname: QuorateEtcdErrors, eval_time: 20m, exp_alerts: []}
      - alertname: QuorateEtcdErrors
        eval_time: 40m
        exp_alerts:
          - exp_labels: {severity: warning}
            exp_annotations:
              summary: "more than 5 % of etcd requests fail"
              runbook: docs/operate/troubleshooting.md

  - interval: 1m
    input_series:
      - series: grpc_server_handling_seconds_bucket{job="quorate",grpc_method="Put",le="0.268435456"}
        values: 0+600x20 12540+540x30
      - series: grpc_server_handling_seconds_bucket{job="quorate",grpc_method="Put",le="4.294967296"}
        values: 0+600x51
      - series: grpc_server_handling_seconds_bucket{job="quorate",grpc_method="Put",le="+Inf"}
        values: 0+600x51
    alert_rule_test:
      - {alertname: QuorateEtcdSlow, eval_time: 20m, exp_alerts: []}
      - alertname: QuorateEtcdSlow
        eval_time: 40m
        exp_alerts:
          - exp_labels: {severity: warning}
            exp_annotations:
              summary: "the p99 latency of etcd reads and writes is above 500 ms"
              runbook: docs/operate/troubleshooting.md

  - interval: 1m
    input_series:
      - series: etcd_mvcc_db_total_size_in_bytes{job="quorate",instance="n1"}
        values: 79x20 85x20
      - series: etcd_server_quota_backend_bytes{job="quorate",instance="n1"}
        values: 100x41
    alert_rule_test:
      - {alertname: QuorateQuotaNearlyUsed, eval_time: 20m, exp_alerts: []}
      - alertname: QuorateQuotaNearlyUsed
        eval_time: 35m
        exp_alerts:
          - exp_labels: {severity: warning, job: quorate, instance: n1}
            exp_annotations:
              summary: "the state of n1 uses 85% of its quota: compact or delete"
              runbook: docs/operate/troubleshooting.md
