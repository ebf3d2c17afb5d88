# A lead and its two peers. After an edit, run `cotal team up`.
apiVersion: cotal/v1
kind: Mesh
keepRequestText: true # you can read a request for as long as its result
# The scripted agent has no model. It follows only instructions in exactly the form below.
# For real work, use claude, codex, gemini, opencode or qwen, and write any instructions.
agent: scripted
agents:
  lead:
    role: lead
    peers: [orders, policy] # its model gets a tool for each
    instructions: Ask the roles orders and policy about each request, and combine their answers.
  orders:
    role: orders
    description: Knows where an order is
    instructions: Answer each request with "Order 17 was shipped on Monday."
  policy:
    role: policy
    description: Knows the shop's delivery times
    instructions: Answer each request with "Deliveries take three days."
roles:
  # The lead serves its callers in turn, so that no caller can keep the others waiting.
  lead: { perCaller: { maxOpenRequests: 100, maxRequestsPerHour: 100 } }
