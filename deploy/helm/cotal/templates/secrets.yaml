{{- /*
Empty Secrets, and the trust pod's permission to fill them. Keys therefore never pass through Helm, and the pod needs no
`create` permission, which cannot be limited to certain names.
*/}}
{{- $secrets := list "broker-trust" }}
{{- /* The trust pod fills those of the A2A server even if `helm upgrade --reuse-values` has left that daemon out. */}}
{{- range $name := append (keys .Values.daemons) "a2a" | uniq | sortAlpha }}
{{- range $.Values.spaces }}
{{- $secrets = append $secrets (printf "keys-%s-%s" (include "cotal.program" $name) .) | uniq }}
{{- end }}
{{- end }}
{{- if include "cotal.webhookComponents" . | fromJsonArray }}
{{- $secrets = append $secrets "operator" }}
{{- end }}
{{- range $secrets }}
---
apiVersion: v1
kind: Secret
metadata: {{- include "cotal.metadata" (list $ .) | nindent 2 }}
type: Opaque
{{- end }}
---
apiVersion: v1
kind: ServiceAccount
metadata: {{- include "cotal.metadata" (list . "trust") | nindent 2 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {{- include "cotal.metadata" (list . "trust") | nindent 2 }}
rules:
  - apiGroups: [""]
    resources: [secrets]
    verbs: [get, update]
    resourceNames:
      {{- range $secrets }}
      - {{ $.Release.Name }}-{{ . }}
      {{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {{- include "cotal.metadata" (list . "trust") | nindent 2 }}
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ .Release.Name }}-trust }
subjects: [{ kind: ServiceAccount, name: {{ .Release.Name }}-trust, namespace: {{ quote .Release.Namespace }} }]
