# An agent with a real model, which writes the lead's replies. app.mts applies this file if MODEL_URL is set.
apiVersion: cotal/v1
kind: Mesh
name: model

agents:
  writer:
    agent: program
    command: [node, writer.mts]
    cwd: agents
    role: writer
    permissions: allow
    capabilities: [com.example.orders]
    env: [MODEL_URL, MODEL_NAME, MODEL_KEY, MODEL_TOOLS]
    instructions: You answer the customers of a shop. Reply in one or two sentences.
