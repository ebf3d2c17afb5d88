# The broker configuration of the Compose deployment, with cluster routes and optional TLS.
apiVersion: v1
kind: ConfigMap
metadata: {{- include "cotal.metadata" (list . "broker") | nindent 2 }}
data:
  {{- $sync := printf "SYNC_INTERVAL: %q" (.Values.broker.sync | default "always") }}
  check-store.sh: | {{- .Files.Get "files/check-store.sh" | trim | nindent 4 }}
  live.sh: | {{- .Files.Get "files/live.sh" | trim | nindent 4 }}
  nats-server.conf: | {{- .Files.Get "files/nats-server.conf" | replace `SYNC_INTERVAL: "always"` $sync | trim | nindent 4 }}
  nats-cluster.conf: |
    include nats-server.conf
    lame_duck_grace_period: "2s", lame_duck_duration: "30s"
    cluster {
      include trust/cluster.conf
      # Clients reconnect through the Service. Pod addresses change, and are unreachable from outside.
      no_advertise: true
      # The included file sets these too, but during an upgrade a broker can restart before that file is updated.
      ping_interval: "2s", ping_max: 2
    }
    {{- with .Values.broker.clientPing }}
    ping_interval: {{ quote . }}
    {{- end }}
    {{- if .Values.broker.webSocket }}
    websocket {
      listen: "0.0.0.0:8080"
      no_tls: true
      # An empty list would allow every origin.
      allowed_origins: {{ .Values.exchange.webOrigins | default (list "https://none.invalid") | toJson }}
    }
    {{- end }}
    {{- if .Values.broker.tlsSecret }}
    tls {
      cert_file: "/tls/tls.crt"
      key_file: "/tls/tls.key"
      timeout: 5
      handshake_first: "auto"
    }
    {{- end }}
