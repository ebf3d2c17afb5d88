# Turns on the optional features, for `npm run test:helm`.
spaces: [main, lab]
imagePullSecrets: [{ name: pull }]
env:
  COTAL_LOG_LEVEL: warn
  COTAL_MAX_CREDENTIAL_SECONDS: 86400
  OTEL_EXPORTER_OTLP_ENDPOINT: http://collector.monitoring:4318
networkPolicy: { egress: { delivery: &collector [{ ports: [{ port: 4318 }] }], workflow: *collector } }
extraCaConfigMap: private-ca
storageClass: fast
nodeSelector: { kubernetes.io/os: linux }
tolerations: [{ key: dedicated, operator: Exists }]
auth:
  issuer: https://login.example.com
  audience: cotal
  env: { COTAL_AUTH_CLIENT_SERVERS: "tls://broker.example.com:4222" }
exchange: { tlsSecret: exchange-tls, service: { type: LoadBalancer } }
broker: { sync: always, clientPing: 4s, tlsSecret: broker-tls, service: { type: LoadBalancer } }
daemons:
  serving: { env: { COTAL_SERVING_MAX_INPUTS: 5000000 } }
agents: { image: "example.com/cotal-agents:1", envSecret: api-keys, personasConfigMap: personas }
repositories:
  - { url: "https://git.example.com/acme/shop.git", tokenSecret: shop-token, branch: develop }
  - url: https://git.example.com/Acme/Billing.git
    tokenSecret: billing-token
    image: example.com/cotal-python:1
    env: { COTAL_MANAGER_FORGE_POLL_MS: 10000 }
triggers: { enabled: true }
notifier: { enabled: true }
monitoring: { enabled: true, labels: { release: prometheus }, runbookBaseUrl: "https://example.com/cotal/" }
