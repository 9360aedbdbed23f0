# A retention that has stopped deletes nothing, so this only costs space.
alert: RoadsteadRetentionStopped
expr: max by (namespace, job, retention) (roadstead_retention_braked_repositories + roadstead_retention_paused) > 0
for: 1h
labels:
  severity: warning
annotations:
  summary: 'The retention {{ $labels.retention }} of {{ $labels.namespace }}/{{ $labels.job }} has stopped: it waits for a confirmation or for a report of what runs.'
  runbook_url: RUNBOOKS/docs/runbooks/RoadsteadRetentionStopped.md
