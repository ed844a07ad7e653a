# Alerts for Prometheus on the figures of `clwl metrics` (docs/how-to/monitoring.md).
groups:
  - name: clwl
    rules:
      - alert: ClwlRunUnfinished
        expr: clwl_run_unfinished == 1 and time() - clwl_last_run_started_timestamp_seconds > 3600
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: A run of routing began an hour ago and has not ended.
          description: It goes on, or it was killed; the next `clwl route` goes on with its batch.
      - alert: ClwlNothingRouted
        expr: time() - clwl_last_run_finished_timestamp_seconds > 86400
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Nothing was routed for a day.
          description: Look whether the scheduled job runs, and whether messages come.
      - alert: ClwlBacklogGrows
        expr: clwl_backlog_messages > 0 and deriv(clwl_backlog_messages[6h]) > 0
        for: 6h
        labels: {severity: warning}
        annotations:
          summary: Messages come faster than they are routed.
          description: Route more often, or on more cores; see the page on clusters.
      - alert: ClwlMessagesRejected
        # Not delta(): an error's series begins with its first messages, which would go untold.
        expr: >-
          sum(clwl_rejected_messages)
          > (sum(clwl_rejected_messages offset 1h) or 0 * sum(clwl_runs_total offset 1h))
        labels: {severity: warning}
        annotations:
          summary: Messages could not be routed.
          description: Table rejected_messages has them, with the reason.
      - alert: ClwlPutsFail
        # Not rate(), likewise: the first puts that fail for a reason are those to be told of.
        expr: >-
          (sum(clwl_outcomes_total{reason!="0"})
          - (sum(clwl_outcomes_total{reason!="0"} offset 1h) or vector(0)))
          / (sum(clwl_outcomes_total) - sum(clwl_outcomes_total offset 1h)) > 0.01
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: More than one put in a hundred ends with a reason.
          description: "`clwl ask failures` says which objects and why."
      - alert: ClwlGateFailed
        expr: clwl_gate_failing{severity="error"} > 0
        labels: {severity: critical}
        annotations:
          summary: Gate {{ $labels.gate }} says no.
          description: "`clwl validate` names the rows, why it matters and what to do."
      - alert: ClwlGateNotEvaluated
        expr: clwl_gates{verdict="ERROR"} > 0
        labels: {severity: warning}
        annotations:
          summary: Some gates could not be evaluated, so nobody knows what they would say.
          description: "`clwl validate` names them, and what went wrong."
