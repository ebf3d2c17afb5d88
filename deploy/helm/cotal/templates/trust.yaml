{{- $component := list . "trust" }}
{{- $release := .Release.Name }}
{{- $program := .Files.Get "files/sync-keys.ts" }}
{{- $brokers := list }}
{{- range until 3 }}
{{- $brokers = append $brokers (printf "%s-broker-%d.%s-pods" $release . $release) }}
{{- end }}
{{- $daemons := list }}
{{- range $name, $daemon := .Values.daemons }}
{{- if $daemon.replicas }}{{ $daemons = append $daemons $name }}{{ end }}
{{- end -}}
apiVersion: v1
kind: ConfigMap
metadata: {{- include "cotal.metadata" $component | nindent 2 }}
data:
  sync-keys.mts: | {{- trim $program | nindent 4 }}
---
# The only pod with the operator key. It creates and renews keys, and runs the operator's CLI commands.
apiVersion: apps/v1
kind: StatefulSet
metadata: {{- include "cotal.metadata" $component | nindent 2 }}
spec:
  replicas: 1
  serviceName: {{ $release }}-pods
  podManagementPolicy: Parallel
  selector:
    matchLabels: {{- include "cotal.labels" $component | nindent 6 }}
  template:
    metadata:
      labels: {{- include "cotal.labels" $component | nindent 8 }}
      annotations:
        checksum/program: {{ sha256sum $program | quote }}
        kubectl.kubernetes.io/default-container: trust
    spec:
      {{- include "cotal.podDefaults" . | nindent 6 }}
      serviceAccountName: {{ $release }}-trust
      securityContext: {{- include "cotal.podSecurity" . | nindent 8 }}
      containers:
        - name: trust
          image: {{ quote .Values.image }}
          command: [node, /chart/sync-keys.mts]
          env:
            {{- include "cotal.env" (list .) | nindent 12 }}
            - { name: RELEASE, value: {{ quote $release }} }
            - { name: RESTORING, value: {{ .Values.restoring | default false | quote }} }
            - { name: DATA_DIR, value: /data }
            - { name: READY_FILE, value: /tmp/ready }
            - { name: SERVICE_ACCOUNT_DIR, value: /var/run/secrets/kubernetes.io/serviceaccount }
            - { name: COTAL_SPACES, value: {{ join "," .Values.spaces | quote }} }
            - { name: COTAL_BROKERS, value: {{ join "," $brokers | quote }} }
            - { name: COTAL_REPLICAS, value: {{ (.Values.daemons.provisioner.env).COTAL_REPLICAS | default .Values.env.COTAL_REPLICAS | default 3 | quote }} }
            - { name: COTAL_SERVERS, value: {{ include "cotal.brokerUrl" . | quote }} }
            - { name: COTAL_SPACE_AUTH, value: {{ .Values.auth.mode | default "user" | quote }} }
            - { name: COTAL_AUTH_DEV_ISSUER, value: {{ quote .Values.auth.devIssuer }} }
            {{- with .Values.env.COTAL_MAX_CREDENTIAL_SECONDS }}
            - { name: COTAL_MAX_CREDENTIAL_SECONDS, value: {{ int64 . | quote }} }
            {{- end }}
            {{- if .Values.extraCaConfigMap }}
            - { name: NODE_EXTRA_CA_CERTS, value: /etc/cotal/ca.crt }
            {{- end }}
            {{- if include "cotal.webhookComponents" . | fromJsonArray }}
            - { name: WEBHOOK_SPACE, value: {{ first .Values.spaces | quote }} }
            {{- end }}
            # For the CLI.
            - { name: COTAL_SERVER, value: {{ include "cotal.brokerUrl" . | quote }} }
            - { name: COTAL_STATE, value: /data/desk }
            - { name: COTAL_HELM_DAEMONS, value: {{ join "," $daemons | quote }} }
            {{- if include "cotal.hasConsole" . }}
            - { name: COTAL_CONSOLE_ADDRESS, value: "http://{{ $release }}-console:7680" }
            {{- end }}
          readinessProbe: { exec: { command: [test, -e, /tmp/ready] }, timeoutSeconds: 5 }
          resources: {{ toJson .Values.trust.resources }}
          securityContext: {{- include "cotal.containerSecurity" list | nindent 12 }}
          volumeMounts:
            - { name: data, mountPath: /data }
            - { name: tmp, mountPath: /tmp }
            - { name: program, mountPath: /chart, readOnly: true }
            {{- if .Values.extraCaConfigMap }}
            - { name: extra-ca, mountPath: /etc/cotal, readOnly: true }
            {{- end }}
        {{- include "cotal.exchangeProxy" . | nindent 8 }}
      volumes:
        - { name: tmp, emptyDir: {} }
        - { name: program, configMap: { name: {{ $release }}-trust } }
        {{- with .Values.extraCaConfigMap }}
        - { name: extra-ca, configMap: { name: {{ quote . }} } }
        {{- end }}
  {{- include "cotal.dataClaim" (list . .Values.trust.storage) | nindent 2 }}
