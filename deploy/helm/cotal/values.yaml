# See docs/operate/kubernetes.md. Every `env` is a map of variables from docs/reference/settings.md.
# These values need three nodes. For a smaller cluster, start from values-small.yaml.

# Build it from the Dockerfile. Use a new tag for each build, or pods are not replaced.
# If you set `agents.image`, this can be the smaller image of `--build-arg KIND=core`.
image: cotal:local
imagePullSecrets: []

# Add new spaces at the end, because a space's position determines its ports.
spaces: [main]
# Starts only the brokers and the trust pod, and creates no space, so that `cotal restore` can.
restoring: false

# For all daemons, including the OTEL_* variables of docs/operate/tracing.md.
# COTAL_MAX_CREDENTIAL_SECONDS also applies to the trust pod.
env: {}
# A ConfigMap whose `ca.crt` holds additional certificate authorities.
extraCaConfigMap: ""

# For all volumes and pods. An empty class selects the cluster's default.
storageClass: ""
nodeSelector: {}
tolerations: []

# Set either `issuer` and `audience`, or `devIssuer`, or `mode: static`.
auth:
  # The auth mode of new spaces. A `static` space uses credentials files, and ignores both kinds of issuer.
  mode: user
  issuer: ""
  audience: ""
  # For trials: anyone who can run commands in the trust pod is the space's only user.
  devIssuer: false
  # For auth-plane and auth-edge. COTAL_AUTH_POLICY defaults to `granted`, or to `auto` when there is no `issuer`.
  env: {}

# The public token exchange, on port 8443 for the first space, 8444 for the second, and so on.
# It is off unless `tlsSecret` or `proxies` is set.
exchange:
  # A Secret of type kubernetes.io/tls.
  tlsSecret: ""
  # The networks of trusted proxies. Without `tlsSecret`, they must terminate TLS.
  proxies: []
  # The origins of the web pages that may sign in and connect, such as https://app.example.com.
  webOrigins: []
  service: { type: ClusterIP, annotations: {} }

broker:
  # The probes need the Alpine image's wget.
  image: nats:2.15.1-alpine
  storage: 25Gi
  # Keep this below `storage`.
  maxFileStore: 20GB
  # Keep this below the memory limit.
  goMemoryLimit: 3600MiB
  # With `1s`, brokers are faster, but a power cut can lose what they have confirmed.
  sync: always
  # How often a broker pings its clients, such as 4s. The default is two minutes.
  clientPing: ""
  # Set to false on a cluster with fewer than three nodes.
  requireSeparateNodes: true
  # Adds a WebSocket listener on port 8080, without TLS, for an ingress that terminates TLS.
  webSocket: false
  # A Secret of type kubernetes.io/tls, for client connections.
  tlsSecret: ""
  service: { type: ClusterIP, annotations: {} }
  resources: { requests: { cpu: 500m, memory: 1Gi }, limits: { memory: 4Gi } }

trust:
  storage: 1Gi
  resources: { requests: { cpu: 50m, memory: 128Mi }, limits: { memory: 512Mi } }

# Each also accepts `env`. The CotalMemory alert assumes these memory limits.
daemons:
  provisioner:
    replicas: 2
    resources: &small { requests: { cpu: 100m, memory: 192Mi }, limits: { memory: 384Mi } }
  auth-plane: { replicas: 2, resources: *small }
  auth-edge: { replicas: 2, resources: *small }
  delivery: { replicas: 2, resources: *small }
  serving: { replicas: 2, resources: *small }
  a2a:
    replicas: 2
    resources: { requests: { cpu: 100m, memory: 192Mi }, limits: { memory: 512Mi } }
  workflow:
    replicas: 2
    resources: { requests: { cpu: 100m, memory: 384Mi }, limits: { memory: 1Gi } }
  # Its agents share these resources. Each replica has its own workspace.
  manager:
    replicas: 1
    resources: { requests: { cpu: 500m, memory: 1Gi }, limits: { cpu: "2", memory: 4Gi } }

# The instances of a daemon that serve one space, including the `replicas` above. Changing this restarts no pod.
instances: {}
#  lab: { delivery: 4, workflow: 3 }

# The web console, on port 7680. It shows the first space, unless `env` sets COTAL_CONSOLE_SPACE.
console:
  enabled: true
  env: {}
  resources: { requests: { cpu: 25m, memory: 128Mi }, limits: { memory: 384Mi } }

agents:
  # The managers' image, with the agents' programs and your toolchain. By default, `image`.
  image: ""
  # Per manager, for the workspace and the agents' conversations.
  storage: 20Gi
  # A Secret with the agents' environment variables, such as API keys.
  envSecret: ""
  # A ConfigMap with a key NAME.md for each persona.
  personasConfigMap: ""

# The repositories that agents work on. Each gets its own manager. The first uses the volumes of `manager`, so keep it first.
repositories: []
#  - url: https://git.example.com/acme/shop.git
#    # A Secret whose key `token` has the forge's access token.
#    tokenSecret: forge-token
#    # Optional: the branch, more settings, and replacements for the values under `agents`.
#    branch: main
#    env: { COTAL_MANAGER_FORGE_POLL_MS: 10000 }
#    image: example.com/cotal-python:1
#    envSecret: shop-api-keys
#    personasConfigMap: shop-personas

# The triggers' listener and the notifier, for the first space. Each has the operator's credential, but no keys.
triggers:
  enabled: false
  # Port 7780, without TLS.
  service: { type: ClusterIP, annotations: {} }
  storage: 1Gi
  env: {}
  resources: { requests: { cpu: 25m, memory: 128Mi }, limits: { memory: 512Mi } }
notifier:
  enabled: false
  storage: 1Gi
  env: {}
  resources: { requests: { cpu: 25m, memory: 128Mi }, limits: { memory: 384Mi } }

# An empty list allows nothing.
networkPolicy:
  enabled: true
  # Peers that may connect to the broker, the public exchange, the serving gateway, the A2A server, the console and the
  # triggers.
  clients:
    - podSelector: { matchLabels: { cotal-client: "true" } }
  # Peers that may read the daemons' metrics.
  monitoring:
    - namespaceSelector: { matchLabels: { kubernetes.io/metadata.name: monitoring } }
  # Peers that answer DNS queries. With NodeLocal DNSCache, add its address as an ipBlock.
  dns:
    - namespaceSelector: { matchLabels: { kubernetes.io/metadata.name: kube-system } }
  # Additional egress rules, by component.
  egress:
    # To the Kubernetes API server. Add `to` with its addresses.
    trust:
      - ports: [{ port: 443 }, { port: 6443 }]
    # To the identity provider.
    auth-edge:
      - ports: [{ port: 443 }]
    # To your chat's webhook.
    notifier:
      - ports: [{ port: 443 }]
    # For agents and the forge: IPv4 addresses outside the private and link-local ranges.
    manager:
      - to:
          - ipBlock:
              cidr: 0.0.0.0/0
              except: [10.0.0.0/8, 100.64.0.0/10, 169.254.0.0/16, 172.16.0.0/12, 192.168.0.0/16]

# A ServiceMonitor and a PrometheusRule. They need the Prometheus Operator, and some alerts need the metrics of
# the kubelet and of kube-state-metrics.
monitoring:
  enabled: false
  # The labels by which your Prometheus selects them.
  labels: {}
  # The URL at which this repository's files can be read. If set, each alert gets a `runbook_url`.
  runbookBaseUrl: ""
