# The lag of a replication that polls depends on its interval.
alert: RoadsteadReplicationLags
expr: max by (namespace, job, replication) (roadstead_replication_lag_seconds * roadstead_replication_follows_events) > 300
for: 10m
labels:
  severity: warning
annotations:
  summary: 'The replication {{ $labels.replication }} of {{ $labels.namespace }}/{{ $labels.job }} is behind its source.'
  runbook_url: RUNBOOKS/docs/runbooks/RoadsteadReplicationLags.md
