{{/* Parts that several objects share. Those that describe a component take (list $ COMPONENT). */}}

{{- define "cotal.releaseLabels" -}}
app.kubernetes.io/name: cotal
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{- define "cotal.labels" -}}
{{ include "cotal.releaseLabels" (first .) }}
app.kubernetes.io/component: {{ last . }}
{{- end }}

{{- define "cotal.metadata" -}}
name: {{ (first .).Release.Name }}-{{ last . }}
namespace: {{ (first .).Release.Namespace | quote }}
labels: {{- include "cotal.labels" . | nindent 2 }}
{{- end }}

{{- define "cotal.podDefaults" -}}
# Service links would set variables such as COTAL_SERVING_PORT.
enableServiceLinks: false
# Makes the pause container process 1, which reaps orphaned processes.
shareProcessNamespace: true
imagePullSecrets: {{ toJson .Values.imagePullSecrets }}
nodeSelector: {{ toJson .Values.nodeSelector }}
tolerations: {{ toJson .Values.tolerations }}
{{- end }}

{{- define "cotal.podSecurity" -}}
runAsNonRoot: true
runAsUser: 1000
runAsGroup: 1000
fsGroup: 1000
fsGroupChangePolicy: OnRootMismatch
seccompProfile: { type: RuntimeDefault }
{{- end }}

{{/* Takes the list of capabilities to keep. */}}
{{- define "cotal.containerSecurity" -}}
readOnlyRootFilesystem: true
allowPrivilegeEscalation: false
capabilities: { drop: [ALL]{{ with . }}, add: {{ toJson . }}{{ end }} }
{{- end }}

{{- define "cotal.spread" -}}
topologySpreadConstraints:
  {{- range list "kubernetes.io/hostname" "topology.kubernetes.io/zone" }}
  - topologyKey: {{ . }}
    maxSkew: 1
    whenUnsatisfiable: ScheduleAnyway
    labelSelector:
      matchLabels: {{- include "cotal.labels" $ | nindent 8 }}
  {{- end }}
{{- end }}

{{/* Takes (list $ SIZE). */}}
{{- define "cotal.dataClaim" -}}
volumeClaimTemplates:
  - metadata: { name: data }
    spec:
      accessModes: [ReadWriteOnce]
      resources: { requests: { storage: {{ last . | quote }} } }
      {{- with (first .).Values.storageClass }}
      storageClassName: {{ quote . }}
      {{- end }}
{{- end }}

{{- define "cotal.brokerUrl" -}}
{{ if .Values.broker.tlsSecret }}tls{{ else }}nats{{ end }}://{{ .Release.Name }}-broker:4222
{{- end }}

{{/* Takes (list $ FIRST_PORT), and returns a port for each space. */}}
{{- define "cotal.spacePorts" -}}
{{ untilStep (last .) (add (last .) (len (first .).Values.spaces) | int) 1 | toJson }}
{{- end }}

{{/* Empty if not. `helm upgrade --reuse-values` keeps the values of an earlier chart, which lack `console`. */}}
{{- define "cotal.hasConsole" -}}
{{ if (.Values.console).enabled }}true{{ end }}
{{- end }}

{{/* Returns those of `triggers` and `notifier` that are enabled, as a JSON list. */}}
{{- define "cotal.webhookComponents" -}}
{{- $enabled := list }}
{{- if (.Values.triggers).enabled }}{{ $enabled = append $enabled "triggers" }}{{ end }}
{{- if (.Values.notifier).enabled }}{{ $enabled = append $enabled "notifier" }}{{ end }}
{{- toJson $enabled }}
{{- end }}

{{/* Takes (list $ COUNT). During a restore, only the brokers and the trust pod run. */}}
{{- define "cotal.replicas" -}}
{{ if (first .).Values.restoring }}0{{ else }}{{ last . }}{{ end }}
{{- end }}

{{/* The CLI expects each space's loopback exchange on 127.0.0.1. This container forwards it. */}}
{{- define "cotal.exchangeProxy" -}}
- name: proxy
  image: {{ quote .Values.image }}
  command:
    - node
    - launcher/container/proxy.ts
    {{- range include "cotal.spacePorts" (list . 7480) | fromJsonArray }}
    - {{ $.Release.Name }}-auth-edge:{{ . }}
    {{- end }}
  env: {{- include "cotal.env" (list .) | nindent 4 }}
  resources: { requests: { cpu: 10m, memory: 64Mi }, limits: { memory: 256Mi } }
  securityContext: {{- include "cotal.containerSecurity" list | nindent 4 }}
{{- end }}

{{/* Takes (list $ MAP...), and returns the `env` of a container that runs Cotal's image. Later maps win. */}}
{{- define "cotal.env" -}}
{{- $release := (first .).Release }}
{{- $env := dict "COTAL_DEPLOYMENT" "kubernetes" "COTAL_HELM_RELEASE" (printf "%s/%s" $release.Namespace $release.Name) }}
{{- range rest . }}
{{- range $key, $value := . }}{{ $_ := set $env $key $value }}{{ end }}
{{- end }}
{{- $list := list }}
{{- range $key, $value := $env }}
{{- /* Without toJson, a large number would be written with an exponent. */}}
{{- $list = append $list (dict "name" $key "value" (kindIs "string" $value | ternary $value (toJson $value))) }}
{{- end }}
{{- toYaml $list }}
{{- end }}
