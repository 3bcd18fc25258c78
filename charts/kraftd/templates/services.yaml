{{- $name := include "kraftd.name" . -}}
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  namespace: {{ quote .Release.Namespace }}
  labels: {{- include "kraftd.labels" (list . "controller") | nindent 4 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- include "kraftd.selector" (list . "controller") | nindent 4 }}
  ports:
    - {name: http, port: 9404}
{{- range $id := until (int .Values.replicas) }}
---
# A new pod has a new address, and caches keep the old one for up to a minute. The address of this Service stays.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-{{ $id }}
  namespace: {{ quote $.Release.Namespace }}
  labels: {{- include "kraftd.labels" (list $ "controller") | nindent 4 }}
spec:
  # Controllers must reach each other to become ready.
  publishNotReadyAddresses: true
  selector:
    statefulset.kubernetes.io/pod-name: {{ $name }}-{{ $id }}
  ports:
    - {name: controller, port: 9093}
{{- end }}
