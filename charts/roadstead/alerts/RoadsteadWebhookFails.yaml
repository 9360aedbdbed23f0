# Deliveries are repeated, so a short failure is no problem.
alert: RoadsteadWebhookFails
expr: max by (namespace, job, webhook) (roadstead_webhook_failing + roadstead_webhook_given_up_events) > 0
for: 30m
labels:
  severity: warning
annotations:
  summary: 'The webhook {{ $labels.webhook }} of {{ $labels.namespace }}/{{ $labels.job }} cannot deliver its events.'
  runbook_url: RUNBOOKS/docs/runbooks/RoadsteadWebhookFails.md
