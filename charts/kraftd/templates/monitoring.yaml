{{- if .Values.podMonitor.enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ include "kraftd.name" . }}
  namespace: {{ quote .Release.Namespace }}
  labels: {{- include "kraftd.labels" (list . "controller") | fromYaml | mergeOverwrite (deepCopy .Values.podMonitor.labels) | toYaml | nindent 4 }}
spec:
  selector:
    matchLabels: {{- include "kraftd.selector" (list . "controller") | nindent 6 }}
  podMetricsEndpoints:
    - port: http
{{- end }}
{{- if .Values.alerts.enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ include "kraftd.name" . }}
  namespace: {{ quote .Release.Namespace }}
  labels: {{- include "kraftd.labels" (list . "controller") | fromYaml | mergeOverwrite (deepCopy .Values.alerts.labels) | toYaml | nindent 4 }}
spec: {{- .Files.Get "alerts.yml" | nindent 2 }}
{{- end }}
