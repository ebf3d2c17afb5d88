{{- /* The daemons that store nothing on disk. */}}
{{- range $name, $_ := omit .Values.daemons "manager" }}
{{- $component := list $ $name }}
{{- $tlsSecret := and (eq $name "auth-edge") $.Values.exchange.tlsSecret }}
{{- range $deployment := include "cotal.deployments" $component | fromJsonArray }}
{{- $metadata := include "cotal.metadata" $component | fromYaml }}
{{- $root := $ }}
{{- with $deployment.space }}
{{- $_ := set $metadata "name" (printf "%s-%s" $metadata.name .) }}
{{- $_ := set $metadata.labels "cotal-space" . }}
{{- /* The pod is rendered as if this were the only space, so it gets no other space's keys. */}}
{{- $root = dict "Release" $.Release "Values" (set (omit $.Values "spaces") "spaces" (list .)) }}
{{- end }}
---
apiVersion: apps/v1
kind: Deployment
metadata: {{- toYaml $metadata | nindent 2 }}
spec:
  replicas: {{ include "cotal.replicas" (list $ $deployment.replicas) }}
  strategy: { type: RollingUpdate, rollingUpdate: { maxUnavailable: 0, maxSurge: 1 } }
  selector:
    matchLabels: {{- toYaml $metadata.labels | nindent 6 }}
  template:
    metadata:
      labels: {{- toYaml $metadata.labels | nindent 8 }}
    spec:
      {{- include "cotal.podDefaults" $ | nindent 6 }}
      {{- include "cotal.spread" $component | nindent 6 }}
      automountServiceAccountToken: false
      # A drain takes ten seconds at most, or 30 for the A2A server's open calls (COTAL_DRAIN_MS).
      terminationGracePeriodSeconds: {{ eq $name "a2a" | ternary 40 20 }}
      securityContext: {{- include "cotal.podSecurity" $ | nindent 8 }}
      containers:
        - name: {{ $name }}
          securityContext: {{- include "cotal.containerSecurity" list | nindent 12 }}
          {{- if has $name (list "auth-edge" "serving" "a2a") }}
          # Keep listening while the pod is removed from its Service.
          lifecycle: { preStop: { exec: { command: [sleep, "5"] } } }
          {{- end }}
          {{- include "cotal.daemonContainer" (list $root dict $name) | nindent 10 }}
            {{- if $tlsSecret }}
            - { name: tls, mountPath: /tls, readOnly: true }
            {{- end }}
      volumes:
        {{- include "cotal.daemonVolumes" (list $root $name) | nindent 8 }}
        {{- with $tlsSecret }}
        - { name: tls, secret: { secretName: {{ quote . }}, defaultMode: 256 } }
        {{- end }}
{{- end }}
{{- end }}
