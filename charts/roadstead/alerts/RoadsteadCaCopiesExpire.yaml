# The operator cannot know who has copied its CA, so this alert lasts until the date. Silence it when you have replaced your copies.
alert: RoadsteadCaCopiesExpire
expr: min by (namespace, name) (roadstead_operator_ca_copies_expire_seconds) - time() < 60 * 86400
for: 15m
labels:
  severity: warning
annotations:
  summary: 'Older copies of the CA of the Registry {{ $labels.namespace }}/{{ $labels.name }} stop working in {{ $value | humanizeDuration }}.'
  runbook_url: RUNBOOKS/docs/runbooks/RoadsteadCaCopiesExpire.md
