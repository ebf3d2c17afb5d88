{{- if include "cotal.hasConsole" . }}
{{- $component := list . "console" }}
{{- $env := dict "COTAL_SERVERS" (include "cotal.brokerUrl" .) "COTAL_CONSOLE_SPACE" (first .Values.spaces) }}
{{- $_ := set $env "COTAL_CONSOLE_LISTEN" "0.0.0.0" }}
{{- $_ := set $env "COTAL_CONSOLE_HOSTS" (printf "%s-console:7680" .Release.Name) }}
{{- if .Values.extraCaConfigMap }}
{{- $_ := set $env "NODE_EXTRA_CA_CERTS" "/etc/cotal/ca.crt" }}
{{- end -}}
# The web console. It has no keys, and acts as each signed-in user.
apiVersion: apps/v1
kind: Deployment
metadata: {{- include "cotal.metadata" $component | nindent 2 }}
spec:
  # Sign-ins are in memory, so there must never be two.
  replicas: {{ include "cotal.replicas" (list . 1) }}
  strategy: { type: Recreate }
  selector:
    matchLabels: {{- include "cotal.labels" $component | nindent 6 }}
  template:
    metadata:
      labels: {{- include "cotal.labels" $component | nindent 8 }}
    spec:
      {{- include "cotal.podDefaults" . | nindent 6 }}
      automountServiceAccountToken: false
      securityContext: {{- include "cotal.podSecurity" . | nindent 8 }}
      containers:
        - name: console
          image: {{ quote .Values.image }}
          command: [node, --max-semi-space-size=4, console/server/main.ts]
          env: {{- include "cotal.env" (list . $env .Values.console.env) | nindent 12 }}
          ports: [{ name: http, containerPort: 7680 }]
          startupProbe: { httpGet: { path: /livez, port: http }, periodSeconds: 2, timeoutSeconds: 2, failureThreshold: 60 }
          livenessProbe: { httpGet: { path: /livez, port: http }, periodSeconds: 15, timeoutSeconds: 5, failureThreshold: 4 }
          resources: {{ toJson .Values.console.resources }}
          securityContext: {{- include "cotal.containerSecurity" list | nindent 12 }}
          volumeMounts:
            - { name: tmp, mountPath: /tmp }
            {{- if .Values.extraCaConfigMap }}
            - { name: extra-ca, mountPath: /etc/cotal, readOnly: true }
            {{- end }}
      volumes:
        - { name: tmp, emptyDir: {} }
        {{- with .Values.extraCaConfigMap }}
        - { name: extra-ca, configMap: { name: {{ quote . }} } }
        {{- end }}
{{- end }}
