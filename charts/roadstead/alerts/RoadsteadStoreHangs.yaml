alert: RoadsteadStoreHangs
expr: max by (namespace, job) (roadstead_store_hanging) == 1
for: 1m
labels:
  severity: critical
annotations:
  summary: 'The storage of {{ $labels.namespace }}/{{ $labels.job }} does not answer: pushes, and pulls that are not cached, fail.'
  runbook_url: RUNBOOKS/docs/runbooks/RoadsteadStoreHangs.md
