# The smallest installation: one node and no identity provider.
auth: { devIssuer: true }
broker: { requireSeparateNodes: false }
