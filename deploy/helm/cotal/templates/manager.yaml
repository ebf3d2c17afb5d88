{{- $component := list . "manager" -}}
# The manager and its agents. It runs as root to give each agent its own user id.
apiVersion: apps/v1
kind: StatefulSet
metadata: {{- include "cotal.metadata" $component | nindent 2 }}
spec:
  replicas: {{ include "cotal.replicas" (list . .Values.daemons.manager.replicas) }}
  serviceName: {{ .Release.Name }}-pods
  podManagementPolicy: Parallel
  selector:
    matchLabels: {{- include "cotal.labels" $component | nindent 6 }}
  template:
    metadata:
      labels: {{- include "cotal.labels" $component | nindent 8 }}
    spec:
      {{- include "cotal.podDefaults" . | nindent 6 }}
      {{- include "cotal.spread" $component | nindent 6 }}
      automountServiceAccountToken: false
      terminationGracePeriodSeconds: 20
      # No fsGroup, which would change the permissions of the agents' private files.
      securityContext: { runAsUser: 0, runAsGroup: 0, seccompProfile: { type: RuntimeDefault } }
      initContainers:
        # Unlike Docker volumes, these do not inherit their modes from the image.
        - name: directories
          image: {{ quote .Values.image }}
          command: [sh, -ec, "install -d -m 711 /data/managed; install -d -m 777 /data/workspace; chmod 1777 /tmp"]
          securityContext: {{- include "cotal.containerSecurity" list | nindent 12 }}
          resources: {{ toJson .Values.daemons.manager.resources }}
          volumeMounts: [{ name: data, mountPath: /data }, { name: tmp, mountPath: /tmp }]
      containers:
        - name: manager
          securityContext:
            {{- include "cotal.containerSecurity" (list "CHOWN" "DAC_OVERRIDE" "KILL" "SETGID" "SETUID") | nindent 12 }}
          {{- with .Values.agents.envSecret }}
          envFrom: [{ secretRef: { name: {{ quote . }} } }]
          {{- end }}
          {{- include "cotal.daemonContainer" $component | nindent 10 }}
            - { name: data, mountPath: /managed, subPath: managed }
            - { name: data, mountPath: /workspace, subPath: workspace }
            - { name: personas, mountPath: /personas, readOnly: true }
      volumes:
        {{- include "cotal.daemonVolumes" $component | nindent 8 }}
        - name: personas
          {{- with .Values.agents.personasConfigMap }}
          configMap: { name: {{ quote . }} }
          {{- else }}
          emptyDir: {}
          {{- end }}
  {{- include "cotal.dataClaim" (list . .Values.agents.storage) | nindent 2 }}
