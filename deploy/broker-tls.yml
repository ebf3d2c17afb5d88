# Requires TLS for every connection to the broker. For a cluster, run deploy/apply after you add it.
# deploy/tls/broker.pem and broker.key must be readable by uid 1000. The certificate must cover the name `broker` and the
# public address, so it needs a private authority: set NODE_EXTRA_CA_CERTS. Restart the broker after a renewal.
x-daemon: &daemon
  environment: { COTAL_SERVERS: "tls://broker:4222" }
x-client: &client
  environment: { COTAL_SERVER: "tls://broker:4222" }

services:
  broker:
    command: [-c, /etc/nats/nats-tls.conf]
    volumes: ["./deploy/nats-tls.conf:/etc/nats/nats-tls.conf:ro", "./deploy/tls:/etc/nats/tls:ro"]
  spaces: *daemon
  provisioner: *daemon
  auth-plane: *daemon
  auth-edge: *daemon
  delivery: *daemon
  workflow: *daemon
  serving: *daemon
  a2a: *daemon
  manager: *daemon
  console: *daemon
  cli: *client
  notifier: *client
  triggers: *client
