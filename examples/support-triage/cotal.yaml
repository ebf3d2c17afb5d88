# The support team. `cotal team up` applies this file, on a laptop and under Compose.
apiVersion: cotal/v1
kind: Mesh
name: support
# The space deletes direct messages and finished runs after this time. Without it, its storage grows with every ticket.
retention: 14d

agents:
  lead:
    agent: program
    command: [node, lead.mts]
    cwd: agents
    role: lead
    peers: [triage, policy] # cotal team check warns if one is missing
    capabilities: [com.example.orders]
  classifier:
    agent: program
    command: [node, classifier.mts]
    cwd: agents
    role: triage
  policy:
    agent: a2a
    url: ${POLICY_URL:-http://127.0.0.1:9000}
    role: policy

roles:
  lead:
    holders: 1
    # A new version of the lead replaces the old one only if it answers this.
    testRequest: "Where is order 17?"
    # The role serves its callers in turn, so the shop's tickets cannot keep the staff waiting.
    perCaller: { maxOpenRequests: 1000, maxRequestsPerHour: 5000 }
  triage: { holders: 1, perCaller: { maxOpenRequests: 1000, maxRequestsPerHour: 5000 } }
  policy: { holders: 1, perCaller: { maxOpenRequests: 1000, maxRequestsPerHour: 5000 } }

actors:
  orders:
  # The web shop, which sends tickets over A2A.
  shop: { kind: caller, capabilities: [run, com.example.orders] }
  # The support staff's program, which also decides on refunds. See app.mts.
  staff: { capabilities: [run, approve, com.example.orders] }

services:
  com.example.orders: orders

publications:
  support:
    workflow: ticket.js
    description: Answers a customer's ticket about an order
    callers: [shop]
    rate: 1000
