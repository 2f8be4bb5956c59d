# For promtool test rules. Each alert stays quiet in a case close to its threshold, and then fires.
rule_files: [../files.yaml]
tests:
  - interval: 1m
    input_series:
      - series: quorate_bucket_bytes{instance="n1",bucket="lake"}
        values: 89x20 91x20
      - series: quorate_bucket_quota_bytes{instance="n1",bucket="lake"}
        values: 100x41
    alert_rule_test:
      - {alertname: QuorateBucketNearQuota, eval_time: 20m, exp_alerts: []}
      - alertname: QuorateBucketNearQuota
        eval_time: 40m
        exp_alerts:
          - exp_labels: {severity: warning, bucket: lake}
            exp_annotations:
              summary: "the bucket lake holds over 90 % of its quota: delete objects, or raise it"
              runbook: docs/operate/troubleshooting.md
