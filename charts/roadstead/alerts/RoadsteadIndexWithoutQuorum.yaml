# The operator queries every index node. After the loss of a leader, another one is elected within seconds.
alert: RoadsteadIndexWithoutQuorum
expr: max by (namespace, name) (roadstead_operator_index_led) == 0
for: 2m
labels:
  severity: critical
annotations:
  summary: 'The index of {{ $labels.namespace }}/{{ $labels.name }} has no quorum: pushes fail.'
  runbook_url: RUNBOOKS/docs/runbooks/RoadsteadIndexWithoutQuorum.md
