{{- $component := list . "broker" }}
{{- $broker := .Values.broker -}}
# Three nats-servers with JetStream.
apiVersion: apps/v1
kind: StatefulSet
metadata: {{- include "cotal.metadata" $component | nindent 2 }}
spec:
  replicas: 3
  serviceName: {{ .Release.Name }}-pods
  # No server is healthy until a majority has started.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {{- include "cotal.labels" $component | nindent 6 }}
  template:
    metadata:
      labels: {{- include "cotal.labels" $component | nindent 8 }}
      annotations:
        checksum/config: {{ include (print .Template.BasePath "/broker-config.yaml") . | sha256sum | quote }}
    spec:
      {{- include "cotal.podDefaults" . | nindent 6 }}
      {{- include "cotal.spread" $component | nindent 6 }}
      {{- if $broker.requireSeparateNodes }}
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {{- include "cotal.labels" $component | nindent 18 }}
      {{- end }}
      automountServiceAccountToken: false
      terminationGracePeriodSeconds: 60
      securityContext: {{- include "cotal.podSecurity" . | nindent 8 }}
      initContainers:
        - name: check-store
          image: {{ quote $broker.image }}
          command: [sh, /etc/nats/check-store.sh, /data/store]
          terminationMessagePolicy: FallbackToLogsOnError
          resources: {{ toJson $broker.resources }}
          securityContext: {{- include "cotal.containerSecurity" list | nindent 12 }}
          volumeMounts:
            - { name: config, mountPath: /etc/nats, readOnly: true }
            - { name: data, mountPath: /data, readOnly: true }
      containers:
        - name: broker
          image: {{ quote $broker.image }}
          command: [nats-server, -c, /etc/nats/nats-cluster.conf]
          env:
            - { name: NATS_SERVER_NAME, valueFrom: { fieldRef: { fieldPath: metadata.name } } }
            - { name: NATS_MAX_FILE_STORE, value: {{ quote $broker.maxFileStore }} }
            - { name: GOMEMLIMIT, value: {{ quote $broker.goMemoryLimit }} }
          ports: [{ name: client, containerPort: 4222 }, { name: route, containerPort: 6222 }]
          # Lame-duck mode, in which the server ignores SIGTERM. One that is cut off must drop its clients at once instead.
          lifecycle:
            preStop:
              exec:
                command: [sh, -c, "if timeout 3 sh /etc/nats/live.sh http://127.0.0.1:8222; then kill -USR2 1; sleep 1; fi"]
          # The monitoring port has no authentication, so it listens on loopback only.
          # The startup probe waits for streams to catch up, which delays the next step of a rolling update.
          startupProbe:
            exec: { command: [wget, -Y, "off", -qO, /dev/null, "http://127.0.0.1:8222/healthz"] }
            periodSeconds: 5
            timeoutSeconds: 5
            failureThreshold: 180
          readinessProbe:
            exec: { command: [wget, -Y, "off", -qO, /dev/null, "http://127.0.0.1:8222/healthz?js-server-only=true"] }
            timeoutSeconds: 5
          livenessProbe:
            exec: { command: [sh, /etc/nats/live.sh, "http://127.0.0.1:8222"] }
            periodSeconds: 2
            failureThreshold: 3
            timeoutSeconds: 5
          resources: {{ toJson $broker.resources }}
          securityContext: {{- include "cotal.containerSecurity" list | nindent 12 }}
          volumeMounts:
            - { name: config, mountPath: /etc/nats, readOnly: true }
            - { name: data, mountPath: /data }
            {{- if $broker.tlsSecret }}
            - { name: tls, mountPath: /tls, readOnly: true }
            {{- end }}
      volumes:
        - name: config
          projected:
            defaultMode: 256
            sources:
              - configMap: { name: {{ .Release.Name }}-broker }
              # The pod waits until the trust pod has written these items.
              - secret:
                  name: {{ .Release.Name }}-broker-trust
                  items:
                    - { key: operator.conf, path: trust/operator.conf }
                    - { key: cluster.conf, path: trust/cluster.conf }
        {{- with $broker.tlsSecret }}
        - { name: tls, secret: { secretName: {{ quote . }}, defaultMode: 256 } }
        {{- end }}
  {{- include "cotal.dataClaim" (list . $broker.storage) | nindent 2 }}
