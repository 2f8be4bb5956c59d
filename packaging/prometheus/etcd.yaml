# Alerts for etcd's protocol. Each comment gives the reason for the threshold; adapt it to your service.
groups:
  - name: quorate-etcd
    rules:
      # Only the codes that are the server's fault count. An election fails a few calls.
      - alert: QuorateEtcdErrors
        expr: |
          sum(rate(grpc_server_handled_total{job="quorate", grpc_type="unary",
            grpc_code=~"Unknown|Internal|Unavailable|DeadlineExceeded|ResourceExhausted|DataLoss"}[5m]))
          / sum(rate(grpc_server_handled_total{job="quorate", grpc_type="unary"}[5m])) > 0.05
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "more than 5 % of etcd requests fail"
          runbook: docs/operate/troubleshooting.md

      # A put or a range takes milliseconds. Locks, campaigns and compactions wait on purpose.
      - alert: QuorateEtcdSlow
        expr: |
          histogram_quantile(0.99, sum by (le) (rate(
            grpc_server_handling_seconds_bucket{job="quorate", grpc_method=~"Range|Put|DeleteRange|Txn"}[5m]
          ))) > 0.5
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "the p99 latency of etcd reads and writes is above 500 ms"
          runbook: docs/operate/troubleshooting.md

      # At quota-backend-bytes, writes are refused. Without that setting, the quota is what the disk has room for.
      - alert: QuorateQuotaNearlyUsed
        expr: etcd_mvcc_db_total_size_in_bytes{job="quorate"} / etcd_server_quota_backend_bytes > 0.8
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "the state of {{ $labels.instance }} uses {{ $value | humanizePercentage }} of its quota: compact or delete"
          runbook: docs/operate/troubleshooting.md
