apiVersion: v1
kind: Pod
metadata:
  name: {{ include "kraftd.name" . }}-test
  namespace: {{ quote .Release.Namespace }}
  labels: {{- include "kraftd.labels" (list . "test") | nindent 4 }}
  annotations:
    helm.sh/hook: test
    helm.sh/hook-delete-policy: before-hook-creation
spec:
  restartPolicy: Never
  {{- include "kraftd.podSpec" . | nindent 2 }}
  containers:
    - name: status
      image: {{ include "kraftd.image" . | quote }}
      imagePullPolicy: {{ .Values.image.pullPolicy }}
      securityContext: {{ toJson .Values.securityContext }}
      resources: {{ toJson .Values.resources }}
      # It asks the controllers as a broker would, and fails unless all of them run and have caught up.
      command: [sh, -c, 'echo "$CLIENT" >"$KRAFTD_COMMAND_CONFIG" && exec kraftd status --wait --timeout 60s']
      env:
        - {name: KRAFTD_BOOTSTRAP_CONTROLLER, value: {{ regexReplaceAll "[0-9]+@" (include "kraftd.voters" .) "" | quote }}}
        - {name: KRAFTD_COMMAND_CONFIG, value: /tmp/client.properties}
        - name: CLIENT
          value: |
            security.protocol: {{ include "kraftd.protocol" . }}
            {{- include "kraftd.tlsKeys" . | nindent 12 }}
      volumeMounts:
        {{- include "kraftd.mounts" . | nindent 8 }}
