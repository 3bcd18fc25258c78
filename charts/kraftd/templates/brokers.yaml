{{- if .Values.brokers.enabled }}
{{- $name := print (include "kraftd.name" .) "-broker" }}
{{- $selector := include "kraftd.selector" (list . "broker") | fromYaml | toJson }}
{{- $keys := dict "process.roles" "broker" "listeners" "PLAINTEXT://:9092" }}
{{- $keys = merge $keys (dict "socket.connection.setup.timeout.ms" 3000 "socket.connection.setup.timeout.max.ms" 5000) -}}
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  namespace: {{ quote .Release.Namespace }}
  labels: {{- include "kraftd.labels" (list . "broker") | nindent 4 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{ $selector }}
  ports:
    - {name: clients, port: 9092}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  namespace: {{ quote .Release.Namespace }}
  labels: {{- include "kraftd.labels" (list . "broker") | nindent 4 }}
spec:
  serviceName: {{ $name }}
  replicas: 3
  # The index of a pod is its node.id, which must differ from those of the controllers.
  ordinals: {start: 100}
  podManagementPolicy: Parallel
  selector: {matchLabels: {{ $selector }}}
  template:
    metadata:
      labels: {{- include "kraftd.labels" (list . "broker") | nindent 8 }}
    spec:
      {{- include "kraftd.podSpec" . | nindent 6 }}
      containers:
        - name: kafka
          image: {{ quote .Values.brokers.image }}
          # Apache's image writes its configuration to its own root.
          securityContext: {{ omit .Values.securityContext "readOnlyRootFilesystem" | toJson }}
          resources: {{ toJson .Values.brokers.resources }}
          {{- include "kraftd.env" (list . $keys) | nindent 10 }}
            - {name: POD_IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}
            # Caches would keep the old address of a name after a restart.
            - {name: KAFKA_ADVERTISED_LISTENERS, value: "PLAINTEXT://[$(POD_IP)]:9092"}
            - {name: KAFKA_LISTENER_SECURITY_PROTOCOL_MAP, value: "CONTROLLER:{{ include "kraftd.protocol" . }},PLAINTEXT:PLAINTEXT"}
            - {name: KAFKA_HEAP_OPTS, value: -Xmx512m}
          ports:
            - {name: clients, containerPort: 9092}
          readinessProbe: {tcpSocket: {port: clients}, periodSeconds: 2}
          volumeMounts:
            - {name: data, mountPath: /var/lib/kafka/data}
            {{- include "kraftd.mounts" . | nindent 12 }}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata: {name: data}
      spec: {{- include "kraftd.claimSpec" . | nindent 8 }}
{{- end }}
