# One scan can take 15 minutes.
alert: RoadsteadScanQueueStalled
expr: max by (namespace, job) (roadstead_scan_stalled_seconds) > 1200
for: 10m
labels:
  severity: warning
annotations:
  summary: 'Images of {{ $labels.namespace }}/{{ $labels.job }} wait for their scans, and no scan ends.'
  runbook_url: RUNBOOKS/docs/runbooks/RoadsteadScanQueueStalled.md
