# The broker configuration of the Compose deployment, with cluster routes and optional TLS.
apiVersion: v1
kind: ConfigMap
metadata: {{- include "cotal.metadata" (list . "broker") | nindent 2 }}
data:
  nats-server.conf: | {{- .Files.Get "files/nats-server.conf" | trim | nindent 4 }}
  nats-cluster.conf: |
    include nats-server.conf
    cluster {
      include trust/cluster.conf
      # Clients reconnect through the Service. Pod addresses change, and are unreachable from outside.
      no_advertise: true
    }
    {{- if .Values.broker.tlsSecret }}
    tls {
      cert_file: "/tls/tls.crt"
      key_file: "/tls/tls.key"
      timeout: 5
      handshake_first: "auto"
    }
    {{- end }}
