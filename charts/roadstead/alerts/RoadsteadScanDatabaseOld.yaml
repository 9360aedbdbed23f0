# Trivy's database is built each day. By default, gates count all images as unscanned after seven days.
alert: RoadsteadScanDatabaseOld
expr: max by (namespace, job) (roadstead_scan_database_age_seconds) > 3 * 86400
for: 1h
labels:
  severity: warning
annotations:
  summary: 'The database of advisories of {{ $labels.namespace }}/{{ $labels.job }} is more than three days old.'
  runbook_url: RUNBOOKS/docs/runbooks/RoadsteadScanDatabaseOld.md
