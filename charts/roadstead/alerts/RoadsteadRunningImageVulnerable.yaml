# It fires for a day after the last new finding, also if the image was replaced since.
alert: RoadsteadRunningImageVulnerable
expr: time() - max by (namespace, job) (roadstead_scan_last_found_timestamp_seconds) < 86400
labels:
  severity: warning
annotations:
  summary: 'A new advisory of high or critical severity applies to a running image of {{ $labels.namespace }}/{{ $labels.job }}.'
  runbook_url: RUNBOOKS/docs/runbooks/RoadsteadRunningImageVulnerable.md
