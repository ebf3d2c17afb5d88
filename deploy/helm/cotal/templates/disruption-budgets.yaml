{{- /* Node drains evict one pod of each component at a time. */}}
{{- range append (keys .Values.daemons | sortAlpha) "broker" }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {{- include "cotal.metadata" (list $ .) | nindent 2 }}
spec:
  maxUnavailable: 1
  # A broker that is not ready may still be needed for a quorum.
  unhealthyPodEvictionPolicy: {{ eq . "broker" | ternary "IfHealthyBudget" "AlwaysAllow" }}
  selector:
    matchLabels: {{- include "cotal.labels" (list $ .) | nindent 6 }}
{{- end }}
