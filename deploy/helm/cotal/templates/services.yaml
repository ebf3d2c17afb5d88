{{- /* Takes (list $ NAME COMPONENT PORTS OPTIONS). */}}
{{- define "cotal.service" }}
{{- $root := first . }}
{{- $options := last . }}
---
apiVersion: v1
kind: Service
metadata:
  {{- include "cotal.metadata" (list $root (index . 1)) | nindent 2 }}
  annotations: {{ $options.annotations | default dict | toJson }}
spec:
  type: {{ $options.type }}
  {{- if ne $options.type "ClusterIP" }}
  # Preserves the client's address, which rate limits and network policies depend on.
  externalTrafficPolicy: Local
  {{- end }}
  selector: {{- include "cotal.labels" (list $root (index . 2)) | nindent 4 }}
  ports:
    {{- range index . 3 }}
    - { name: tcp-{{ . }}, port: {{ . }} }
    {{- end }}
{{- end -}}

# Lets brokers find each other, and Prometheus find the daemons, before they are ready.
apiVersion: v1
kind: Service
metadata: {{- include "cotal.metadata" (list . "pods") | nindent 2 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- include "cotal.releaseLabels" . | nindent 4 }}
  # A named target port applies only to the pods that declare it.
  ports:
    - { name: route, port: 6222, targetPort: route }
    - { name: health, port: 9464, targetPort: health }

{{- $internal := dict "type" "ClusterIP" }}
{{- $loopbackPorts := include "cotal.spacePorts" (list . 7480) | fromJsonArray }}
{{- $publicPorts := include "cotal.spacePorts" (list . 8443) | fromJsonArray }}
{{- include "cotal.service" (list . "broker" "broker" (list 4222) .Values.broker.service) }}
{{- if .Values.broker.webSocket }}
{{- include "cotal.service" (list . "websocket" "broker" (list 8080) $internal) }}
{{- end }}
{{- include "cotal.service" (list . "serving" "serving" (list 7580) $internal) }}
{{- /* `helm upgrade --reuse-values` keeps the values of an earlier chart, which lack this daemon. */}}
{{- if .Values.daemons.a2a }}
{{- include "cotal.service" (list . "a2a" "a2a" (list 7880) $internal) }}
{{- end }}
{{- include "cotal.service" (list . "auth-edge" "auth-edge" $loopbackPorts $internal) }}
{{- if include "cotal.hasConsole" . }}
{{- include "cotal.service" (list . "console" "console" (list 7680) $internal) }}
{{- end }}
{{- if (.Values.triggers).enabled }}
{{- include "cotal.service" (list . "triggers" "triggers" (list 7780) (.Values.triggers.service | default $internal)) }}
{{- end }}
{{- if or .Values.exchange.tlsSecret .Values.exchange.proxies }}
{{- include "cotal.service" (list . "exchange" "auth-edge" $publicPorts .Values.exchange.service) }}
{{- end }}
