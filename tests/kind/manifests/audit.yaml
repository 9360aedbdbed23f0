# The audit policy of the API server: logs the requests of the operator and the node agents, without their bodies. e2e/rights.py compares
# them with the granted permissions.
apiVersion: audit.k8s.io/v1
kind: Policy
rules:
  # A watch is logged when it starts, since it may not end during the tests.
  - level: Metadata
    users: &accounts
      - system:serviceaccount:roadstead-system:roadstead-operator
      - system:serviceaccount:roadstead-nodes:node-trust
    verbs: [watch]
    omitStages: [RequestReceived, ResponseComplete]
  - level: Metadata
    users: *accounts
    omitStages: [RequestReceived]
  - level: None
