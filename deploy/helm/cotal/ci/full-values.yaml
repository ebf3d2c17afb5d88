# Turns on the optional features, for `npm run test:helm`.
spaces: [main, lab]
imagePullSecrets: [{ name: pull }]
env:
  COTAL_LOG_LEVEL: warn
  COTAL_MAX_CREDENTIAL_SECONDS: 86400
  OTEL_EXPORTER_OTLP_ENDPOINT: http://collector.monitoring:4318
networkPolicy: { egress: { workflow: [{ ports: [{ port: 4318 }] }] } }
extraCaConfigMap: private-ca
storageClass: fast
nodeSelector: { kubernetes.io/os: linux }
tolerations: [{ key: dedicated, operator: Exists }]
auth:
  issuer: https://login.example.com
  audience: cotal
  env: { COTAL_AUTH_CLIENT_SERVERS: "tls://broker.example.com:4222" }
exchange: { tlsSecret: exchange-tls, service: { type: LoadBalancer } }
broker: { tlsSecret: broker-tls, service: { type: LoadBalancer } }
daemons:
  serving: { env: { COTAL_SERVING_MAX_INPUTS: 5000000 } }
agents: { envSecret: api-keys, personasConfigMap: personas }
monitoring: { enabled: true, labels: { release: prometheus }, runbookBaseUrl: "https://example.com/cotal/" }
