# A leader hands over within seconds if the others are faster. The disk still needs attention: the index cannot lose another node.
alert: RoadsteadIndexDiskSlow
expr: avg by (namespace, pod) (avg_over_time(roadstead_index_disk_slow[5m])) > 0.5
for: 2m
labels:
  severity: warning
annotations:
  summary: 'The disk of the index node {{ $labels.namespace }}/{{ $labels.pod }} is slow.'
  runbook_url: RUNBOOKS/docs/runbooks/RoadsteadIndexDiskSlow.md
