{{- /* One policy per component. It denies all traffic that it does not list. */}}

{{- /* Takes (list DIRECTION PEERS PORTS). Omits a rule without peers, which would allow everyone. */}}
{{- define "cotal.rule" }}
{{- if index . 1 }}
    - {{ first . }}: {{ index . 1 | toJson }}
      ports:
        {{- range last . }}
        - port: {{ . }}
        {{- end }}
{{- end }}
{{- end }}

{{- $policy := .Values.networkPolicy }}
{{- if $policy.enabled }}
{{- $loopbackPorts := include "cotal.spacePorts" (list . 7480) | fromJsonArray }}
{{- $publicPorts := include "cotal.spacePorts" (list . 8443) | fromJsonArray }}
{{- $allPods := dict "podSelector" (dict "matchLabels" (include "cotal.releaseLabels" . | fromYaml)) }}
{{- $pods := dict }}
{{- $console := empty (include "cotal.hasConsole" .) | ternary list (list "console") }}
{{- $webhooks := include "cotal.webhookComponents" . | fromJsonArray }}
{{- range concat (keys .Values.daemons) (list "broker" "trust") $console $webhooks }}
{{- $_ := set $pods . (dict "podSelector" (dict "matchLabels" (include "cotal.labels" (list $ .) | fromYaml))) }}
{{- end }}
{{- $a2a := hasKey .Values.daemons "a2a" | ternary (list "a2a") list }}
{{- $loopbackUsers := concat (list "manager" "trust") $a2a $webhooks }}
{{- $loopbackPeers := list }}
{{- range $loopbackUsers }}{{ $loopbackPeers = append $loopbackPeers (get $pods .) }}{{ end }}
{{- range $name, $own := $pods }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {{- include "cotal.metadata" (list $ $name) | nindent 2 }}
spec:
  podSelector: {{ toJson $own.podSelector }}
  policyTypes: [Ingress, Egress]
  ingress:
    {{- if hasKey $.Values.daemons $name }}
    {{- include "cotal.rule" (list "from" $policy.monitoring (list 9464)) }}
    {{- else if has $name $webhooks }}
    {{- include "cotal.rule" (list "from" $policy.monitoring (list 9465)) }}
    {{- end }}
    {{- if eq $name "broker" }}
    {{- include "cotal.rule" (list "from" (list $pods.broker) (list 6222)) }}
    {{- include "cotal.rule" (list "from" (list $allPods) (list 4222)) }}
    {{- include "cotal.rule" (list "from" $policy.clients (list 4222)) }}
    {{- if $.Values.broker.webSocket }}
    {{- include "cotal.rule" (list "from" $policy.clients (list 8080)) }}
    {{- end }}
    {{- else if eq $name "auth-edge" }}
    {{- include "cotal.rule" (list "from" $loopbackPeers $loopbackPorts) }}
    {{- include "cotal.rule" (list "from" $policy.clients $publicPorts) }}
    {{- else if eq $name "serving" }}
    {{- include "cotal.rule" (list "from" $policy.clients (list 7580)) }}
    {{- else if eq $name "a2a" }}
    {{- include "cotal.rule" (list "from" $policy.clients (list 7880)) }}
    {{- else if eq $name "triggers" }}
    {{- include "cotal.rule" (list "from" $policy.clients (list 7780)) }}
    {{- else if eq $name "console" }}
    {{- include "cotal.rule" (list "from" (list $pods.trust) (list 7680)) }}
    {{- include "cotal.rule" (list "from" $policy.clients (list 7680)) }}
    {{- end }}
  egress:
    {{- include "cotal.rule" (list "to" (list $pods.broker) (list (eq $name "broker" | ternary 6222 4222))) }}
    {{- if has $name $loopbackUsers }}
    {{- include "cotal.rule" (list "to" (list (get $pods "auth-edge")) $loopbackPorts) }}
    {{- end }}
    {{- if and (eq $name "trust") $console }}
    {{- include "cotal.rule" (list "to" (list $pods.console) (list 7680)) }}
    {{- end }}
    {{- with $policy.dns }}
    - to: {{ toJson . }}
      ports: [{ port: 53, protocol: UDP }, { port: 53, protocol: TCP }]
    {{- end }}
    {{- with get $policy.egress $name }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
{{- end }}
{{- end }}
