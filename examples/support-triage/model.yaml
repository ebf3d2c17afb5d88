# An agent with a real model, which writes the lead's replies. app.mts applies this file if MODEL_URL is set.
apiVersion: cotal/v1
kind: Mesh
name: model

model:
  name: ${MODEL_NAME}
  url: ${MODEL_URL}
  # If the endpoint needs a key, name its variable:
  # keyVariable: MODEL_KEY

agents:
  writer:
    role: writer
    instructions: You answer the customers of a shop. Reply in one or two sentences.
    # Its model gets the service's commands as tools, except the one that a rule denies.
    capabilities: [com.example.orders]
    permissionRules: [{ decision: deny, server: com.example.orders, tool: refund }]
