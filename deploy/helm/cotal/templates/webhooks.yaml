{{- /*
The triggers' listener and the notifier. They talk to the outside, so they do not share the pod that has the keys. Each
has a state directory of its own, which links to the Secret with the operator's credential.
*/}}
{{- $space := first .Values.spaces }}
{{- $commands := dict "triggers" "run trigger serve --host 0.0.0.0 --port 7780" "notifier" "notify serve" }}
{{- $env := dict "COTAL_SERVER" (include "cotal.brokerUrl" .) "COTAL_STATE" "/data/desk" }}
{{- $_ := merge $env (dict "COTAL_HEALTH_HOST" "0.0.0.0" "COTAL_AUTH_DEV_ISSUER" (toString .Values.auth.devIssuer)) }}
{{- with ((.Values.console).env).COTAL_CONSOLE_URL }}{{ $_ := set $env "COTAL_CONSOLE_URL" . }}{{ end }}
{{- if .Values.extraCaConfigMap }}{{ $_ := set $env "NODE_EXTRA_CA_CERTS" "/etc/cotal/ca.crt" }}{{ end }}
{{- range $name := include "cotal.webhookComponents" . | fromJsonArray }}
{{- $component := list $ $name }}
{{- $values := get $.Values $name }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {{- include "cotal.metadata" $component | nindent 2 }}
spec:
  replicas: {{ include "cotal.replicas" (list $ 1) }}
  serviceName: {{ $.Release.Name }}-pods
  podManagementPolicy: Parallel
  selector:
    matchLabels: {{- include "cotal.labels" $component | nindent 6 }}
  template:
    metadata:
      labels: {{- include "cotal.labels" $component | nindent 8 }}
      annotations:
        kubectl.kubernetes.io/default-container: {{ $name }}
    spec:
      {{- include "cotal.podDefaults" $ | nindent 6 }}
      automountServiceAccountToken: false
      terminationGracePeriodSeconds: 20
      securityContext: {{- include "cotal.podSecurity" $ | nindent 8 }}
      containers:
        - name: {{ $name }}
          image: {{ quote $.Values.image }}
          command:
            - sh
            - -ec
            - |
              umask 077
              mkdir -p "$COTAL_STATE/run" "$COTAL_STATE/spaces/{{ $space }}"
              ln -sfn "/operator" "$COTAL_STATE/spaces/{{ $space }}/operator"
              ln -sf "/operator/sentinel.jwt" "$COTAL_STATE/spaces/{{ $space }}/"
              ln -sf "/operator/exchange-{{ $space }}.json" "$COTAL_STATE/run/"
              until [ -e "/operator/operator.creds" ]; do echo "Waiting for the trust pod"; sleep 5; done
              exec node cli/bin.js {{ get $commands $name }} --space {{ $space }} --json
          env: {{- include "cotal.env" (list $ $env (dict "COTAL_HEALTH_PORT" 9465) $values.env) | nindent 12 }}
          # The proxy's container has port 9464.
          ports: [{ name: health, containerPort: 9465 }]
          startupProbe: { httpGet: { path: /livez, port: health }, periodSeconds: 2, timeoutSeconds: 2, failureThreshold: 300 }
          livenessProbe: { httpGet: { path: /livez, port: health }, periodSeconds: 15, timeoutSeconds: 5, failureThreshold: 4 }
          readinessProbe: { httpGet: { path: /readyz, port: health }, periodSeconds: 5, timeoutSeconds: 5 }
          resources: {{ toJson $values.resources }}
          securityContext: {{- include "cotal.containerSecurity" list | nindent 12 }}
          volumeMounts:
            - { name: data, mountPath: /data }
            - { name: tmp, mountPath: /tmp }
            - { name: operator, mountPath: /operator, readOnly: true }
            {{- if $.Values.extraCaConfigMap }}
            - { name: extra-ca, mountPath: /etc/cotal, readOnly: true }
            {{- end }}
        {{- include "cotal.exchangeProxy" $ | nindent 8 }}
      volumes:
        - { name: tmp, emptyDir: {} }
        - { name: operator, secret: { secretName: {{ $.Release.Name }}-operator, defaultMode: 256 } }
        {{- with $.Values.extraCaConfigMap }}
        - { name: extra-ca, configMap: { name: {{ quote . }} } }
        {{- end }}
  {{- include "cotal.dataClaim" (list $ ($values.storage | default "1Gi")) | nindent 2 }}
{{- end }}
