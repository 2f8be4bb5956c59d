# Alerts for workflows. Each comment gives the reason for the threshold; adapt it to your service.
groups:
  - name: quorate-workflows
    rules:
      # A workflow counts as stuck after four failures in a row, a minute without a worker, or behind an open circuit
      # breaker. Retries get over a short outage of a service by themselves.
      - alert: QuorateWorkflowsStuck
        expr: max by (namespace) (quorate_workflows_stuck) > 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $value }} workflows of {{ $labels.namespace }} are stuck: quorate workflows --stuck says why"
          runbook: docs/operate/troubleshooting.md

      # A deployment of workers takes a few minutes.
      - alert: QuorateTasksWithoutWorker
        expr: max by (namespace, queue) (quorate_workflow_tasks_without_worker) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "no worker takes the tasks of {{ $labels.queue }} in {{ $labels.namespace }}: start one"
          runbook: docs/operate/troubleshooting.md

      # A circuit breaker tries again by itself. One that stays open has a service behind it that stays down.
      - alert: QuorateBreakerOpen
        expr: max by (namespace, queue) (quorate_workflow_breakers_open) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "a circuit breaker of {{ $labels.queue }} in {{ $labels.namespace }} is open: quorate queue show names it"
          runbook: docs/operate/troubleshooting.md

      # Answers such as "already started" count too, and applications expect some. The first line keeps a quiet cluster
      # from alerting on one client.
      - alert: QuorateTemporalErrors
        expr: |
          sum(rate(quorate_call_errors_total{protocol="temporal"}[5m])) > 0.1
          and sum(rate(quorate_call_errors_total{protocol="temporal"}[5m]))
            / sum(rate(quorate_call_duration_seconds_count{protocol="temporal"}[5m])) > 0.1
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "more than 10 % of Temporal requests fail"
          runbook: docs/operate/troubleshooting.md

      # These calls wait for one commit, which takes milliseconds. Polls and updates wait on purpose.
      - alert: QuorateTemporalSlow
        expr: |
          histogram_quantile(0.99, sum by (le) (rate(
            quorate_call_duration_seconds_bucket{protocol="temporal", call=~"(Start|Signal).*|Respond.*"}[5m]
          ))) > 0.5
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "the p99 latency of workflow writes is above 500 ms"
          runbook: docs/operate/troubleshooting.md
