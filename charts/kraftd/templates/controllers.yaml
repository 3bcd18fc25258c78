{{- $name := include "kraftd.name" . }}
{{- $selector := include "kraftd.selector" (list . "controller") | fromYaml | toJson }}
{{- $keys := dict "process.roles" "controller" "listeners" "CONTROLLER://:9093" "kraftd.http.listener" ":9404" -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  namespace: {{ quote .Release.Namespace }}
  labels: {{- include "kraftd.labels" (list . "controller") | nindent 4 }}
spec:
  serviceName: {{ $name }}
  replicas: {{ .Values.replicas }}
  # No controller is ready alone.
  podManagementPolicy: Parallel
  minReadySeconds: {{ .Values.minReadySeconds }}
  selector: {matchLabels: {{ $selector }}}
  template:
    metadata:
      labels: {{- include "kraftd.labels" (list . "controller") | fromYaml | mergeOverwrite (deepCopy .Values.podLabels) | toYaml | nindent 8 }}
      {{- with .Values.podAnnotations }}
      annotations: {{ toJson . }}
      {{- end }}
    spec:
      {{- include "kraftd.podSpec" . | nindent 6 }}
      {{- with .Values.priorityClassName }}
      priorityClassName: {{ quote . }}
      {{- end }}
      affinity:
        {{- with .Values.nodeAffinity }}
        nodeAffinity: {{ toJson . }}
        {{- end }}
        podAntiAffinity:
          {{- $apart := printf "{topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: %s}}" $selector }}
          {{- if eq .Values.podAntiAffinity "required" }}
          requiredDuringSchedulingIgnoredDuringExecution: [{{ $apart }}]
          {{- else }}
          preferredDuringSchedulingIgnoredDuringExecution: [{weight: 100, podAffinityTerm: {{ $apart }}}]
          {{- end }}
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector: {matchLabels: {{ $selector }}}
      containers:
        - name: kraftd
          image: {{ include "kraftd.image" . | quote }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          securityContext: {{ toJson .Values.securityContext }}
          resources: {{ toJson .Values.resources }}
          # `kubectl describe pod` then shows why a start has failed.
          terminationMessagePolicy: FallbackToLogsOnError
          {{- include "kraftd.env" (list . $keys) | nindent 10 }}
            {{- with .Values.releaseVersion }}
            - {name: KRAFTD_RELEASE_VERSION, value: {{ quote . }}}
            {{- end }}
            {{- with .Values.extraEnv }}{{ toYaml . | nindent 12 }}{{ end }}
          ports:
            - {name: controller, containerPort: 9093}
            - {name: http, containerPort: 9404}
          {{- if .Values.stopped }}
          command: [sh, -c, 'trap exit TERM; sleep 365d & wait']
          {{- else }}
          # All controllers have one principal. If it is no super user, each would become ready, and then refuse the next.
          command:
            - sh
            - -c
            - |
              if [ -n "$KAFKA_AUTHORIZER_CLASS_NAME" ]; then
                kraftd check /mnt/shared/config/server.properties 2>&1 | grep "super.users does not include" && exit 1
              fi
              exec /etc/kafka/docker/run
          startupProbe: {httpGet: {path: /healthz, port: http}, periodSeconds: 2, failureThreshold: 300}
          livenessProbe: {httpGet: {path: /healthz, port: http}, failureThreshold: 6}
          # All nodes learn the pod's address during the delay. Unlike minReadySeconds, it also holds back evictions.
          readinessProbe: {httpGet: {path: /readyz, port: http}, periodSeconds: 2, initialDelaySeconds: 5}
          {{- end }}
          volumeMounts:
            - {name: data, mountPath: /var/lib/kafka/data}
            {{- include "kraftd.mounts" . | nindent 12 }}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
        # Kubernetes refuses any change of this template, and so another number of replicas.
        annotations: {kraftd/voters: {{ quote .Values.replicas }}}
      spec: {{- include "kraftd.claimSpec" . | nindent 8 }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $name }}
  namespace: {{ quote .Release.Namespace }}
  labels: {{- include "kraftd.labels" (list . "controller") | nindent 4 }}
spec:
  maxUnavailable: 1
  selector: {matchLabels: {{ $selector }}}
