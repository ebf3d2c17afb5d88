# For a cluster of one or two small nodes: one pod of each daemon, and brokers that may share a node.
# Only replicas and requests are lower, so a release can move to the default values later.
broker:
  requireSeparateNodes: false
  resources: { requests: { cpu: 100m, memory: 256Mi } }

daemons:
  provisioner: { replicas: 1, resources: { requests: { cpu: 25m, memory: 128Mi } } }
  auth-plane: { replicas: 1, resources: { requests: { cpu: 25m, memory: 128Mi } } }
  auth-edge: { replicas: 1, resources: { requests: { cpu: 25m, memory: 128Mi } } }
  delivery: { replicas: 1, resources: { requests: { cpu: 25m, memory: 128Mi } } }
  serving: { replicas: 1, resources: { requests: { cpu: 25m, memory: 128Mi } } }
  a2a: { replicas: 1, resources: { requests: { cpu: 25m, memory: 128Mi } } }
  workflow: { replicas: 1, resources: { requests: { cpu: 25m, memory: 192Mi } } }
  manager: { resources: { requests: { cpu: 100m, memory: 512Mi } } }
