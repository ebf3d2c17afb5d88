# Every field and form of a team file in the second release. Add new fields to other tests, not here.
apiVersion: cotal/v1
kind: Mesh
space: main
x-brief: &brief Be brief.
agents:
  complete:
  by_path: .cotal/agents/complete.md
  overridden: { persona: complete, model: other, supervise: false }
  inline: { agent: scripted, instructions: *brief }
channels:
  reviews:
    subscribe: [inline]
    allowSubscribe: overridden
    allowPublish: [by_path]
