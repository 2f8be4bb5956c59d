# Alerts for Redis' protocol. Each comment gives the reason for the threshold; adapt it to your service.
groups:
  - name: quorate-redis
    rules:
      # Libraries provoke a few errors on purpose, such as NOSCRIPT. The first line keeps a quiet cluster from alerting
      # on one client.
      - alert: QuorateRedisErrors
        expr: |
          sum(rate(quorate_call_errors_total{protocol="redis"}[5m])) > 0.1
          and sum(rate(quorate_call_errors_total{protocol="redis"}[5m]))
            / sum(rate(quorate_call_duration_seconds_count{protocol="redis"}[5m])) > 0.05
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "more than 5 % of Redis commands fail"
          runbook: docs/operate/troubleshooting.md

      # A write waits for one commit, which takes milliseconds. Blocking commands wait on purpose.
      - alert: QuorateRedisSlow
        expr: |
          histogram_quantile(0.99, sum by (le) (rate(
            quorate_call_duration_seconds_bucket{protocol="redis", call!~"b[lrz].*|xread.*|wait.*"}[5m]
          ))) > 0.5
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "the p99 latency of Redis commands is above 500 ms"
          runbook: docs/operate/troubleshooting.md
