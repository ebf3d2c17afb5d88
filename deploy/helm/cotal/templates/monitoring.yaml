{{- /* Scraping and alerts, for the Prometheus Operator. */}}
{{- if .Values.monitoring.enabled }}
{{- $metadata := include "cotal.metadata" (list . "monitoring") | fromYaml }}
{{- $_ := merge $metadata.labels .Values.monitoring.labels }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata: {{- toYaml $metadata | nindent 2 }}
spec:
  selector:
    matchLabels: {{- include "cotal.labels" (list . "pods") | nindent 6 }}
  endpoints:
    - port: health
      path: /metrics
      interval: 15s
      scrapeTimeout: 5s
      # The alerts and the dashboard expect the daemon's name in `job`.
      relabelings:
        - { action: replace, sourceLabels: [__meta_kubernetes_pod_label_app_kubernetes_io_component], targetLabel: job }

{{- /* Limit every selector to this release. Otherwise `up == 0` would fire for any target in the cluster. */}}
{{- $scope := printf "{namespace=%q,service=\"%s-pods\"," .Release.Namespace .Release.Name }}
{{- $rules := .Files.Get "files/rules.yml" | fromYaml }}
{{- $replacements := include "cotal.kubernetesAlerts" . | fromYaml }}
{{- range $group := $rules.groups }}
{{- $kept := list }}
{{- range $rule := .rules }}
{{- $withBraces := regexReplaceAll `\b(up|(?:cotal|process|nodejs)_\w+)([^\w{]|$)` .expr "${1}{}${2}" }}
{{- $_ := set $rule "expr" (dig (.alert | default .record) ($withBraces | replace "{" $scope | replace ",}" "}") $replacements) }}
{{- /* Most expressions drop these labels, which Alertmanager needs to tell releases apart. */}}
{{- $_ := set $rule "labels" (merge ($rule.labels | default dict) (dict "namespace" $.Release.Namespace "service" (printf "%s-pods" $.Release.Name))) }}
{{- with and $rule.alert $.Values.monitoring.runbookBaseUrl }}
{{- $_ := set $rule.annotations "runbook_url" (printf "%s/%s" (trimSuffix "/" .) $rule.annotations.runbook) }}
{{- end }}
{{- if $rule.expr }}{{ $kept = append $kept $rule }}{{ end }}
{{- end }}
{{- $_ := set $group "rules" $kept }}
{{- end }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata: {{- toYaml $metadata | nindent 2 }}
spec: {{- toYaml $rules | nindent 2 }}
{{- end }}
