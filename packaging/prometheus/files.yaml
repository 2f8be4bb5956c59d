# Alerts for files. Each comment gives the reason for the threshold; adapt it to your service.
groups:
  - name: quorate-files
    rules:
      # At its quota, a bucket refuses every upload. Intermediate files of jobs come and go within minutes.
      - alert: QuorateBucketNearQuota
        expr: max by (bucket) (quorate_bucket_bytes / quorate_bucket_quota_bytes) > 0.9
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "the bucket {{ $labels.bucket }} holds over 90 % of its quota: delete objects, or raise it"
          runbook: docs/operate/troubleshooting.md
