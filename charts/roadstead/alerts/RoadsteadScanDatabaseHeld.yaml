# Only an administrator or a better database ends this.
alert: RoadsteadScanDatabaseHeld
expr: max by (namespace, job) (roadstead_scan_database_held) > 0
for: 5m
labels:
  severity: warning
annotations:
  summary: 'A new database of advisories of {{ $labels.namespace }}/{{ $labels.job }} lacks half of all findings, and waits for a confirmation.'
  runbook_url: RUNBOOKS/docs/runbooks/RoadsteadScanDatabaseHeld.md
