{{- /* Rejects combinations of values that cannot work. values.schema.json checks single values. */}}
{{- $auth := .Values.auth }}
{{- if not (or $auth.issuer $auth.devIssuer (eq ($auth.mode | default "user") "static")) }}
{{- fail "there is no identity provider: set auth.issuer and auth.audience, auth.mode=static for credentials files, or auth.devIssuer=true for a trial" }}
{{- end }}
{{- if ne (empty $auth.issuer) (empty $auth.audience) }}
{{- fail "auth.issuer and auth.audience must be set together" }}
{{- end }}
{{- if and (or .Values.exchange.tlsSecret .Values.exchange.proxies) (not $auth.issuer) }}
{{- fail "the public exchange cannot use the development issuer: set auth.issuer and auth.audience" }}
{{- end }}
{{- if not (regexMatch "^[a-z][a-z0-9-]{0,39}$" .Release.Name) }}
{{- fail "the release name must start with a letter and have at most 40 letters, digits and hyphens" }}
{{- end }}
{{- if not (.Files.Get "files/nats-server.conf" | contains "jetstream") }}
{{- fail "files/nats-server.conf is not the broker's configuration: clone the repository with core.symlinks=true" }}
{{- end }}
{{- range $space, $counts := .Values.instances }}
{{- if not (has $space $.Values.spaces) }}
{{- fail (printf "instances.%s: there is no such space in `spaces`" $space) }}
{{- end }}
{{- range $name, $count := $counts }}
{{- $shared := int (get $.Values.daemons $name).replicas }}
{{- if lt (int $count) $shared }}
{{- fail (printf "instances.%s.%s is below the %d instances that serve every space: lower daemons.%s.replicas" $space $name $shared $name) }}
{{- end }}
{{- end }}
{{- end }}
