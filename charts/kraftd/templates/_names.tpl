{{/*
The name of the controllers. No value overrides it, because another name would start an empty cluster on new claims.
A StatefulSet may have 52 characters, and that of the brokers adds seven.
*/}}
{{- define "kraftd.name" -}}
{{- if not (regexMatch "^[a-z][a-z0-9-]*$" .Release.Name) }}
{{- fail "The name of the release must begin with a letter and have no dot, because it names Services." }}
{{- end }}
{{- contains "kraftd" .Release.Name | ternary .Release.Name (print .Release.Name "-kraftd") | trunc 45 | trimSuffix "-" }}
{{- end }}

{{/* Takes the root and a component. */}}
{{- define "kraftd.selector" -}}
app.kubernetes.io/name: kraftd
app.kubernetes.io/instance: {{ (first .).Release.Name | quote }}
app.kubernetes.io/component: {{ last . }}
{{- end }}

{{/* Takes the root and a component. */}}
{{- define "kraftd.labels" -}}
{{- $root := first . -}}
{{ include "kraftd.selector" . }}
app.kubernetes.io/version: {{ $root.Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ $root.Release.Service }}
helm.sh/chart: {{ print $root.Chart.Name "-" $root.Chart.Version | replace "+" "_" }}
{{- end }}

{{- define "kraftd.image" -}}
{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}
{{- end }}

{{/* Each rendering must give the same id, also without a cluster to look at. The last letter completes 16 bytes. */}}
{{- define "kraftd.clusterId" -}}
{{ .Values.clusterId | default (print (print .Release.Namespace "/" .Release.Name | sha256sum | trunc 21) "A") }}
{{- end }}

{{- define "kraftd.voters" -}}
{{- range $id := until (int .Values.replicas) -}}
{{ if $id }},{{ end }}{{ $id }}@{{ include "kraftd.name" $ }}-{{ $id }}.{{ $.Release.Namespace }}.svc:9093
{{- end -}}
{{- end }}

{{- define "kraftd.protocol" -}}
{{ empty .Values.tls.secretName | ternary "PLAINTEXT" "SSL" }}
{{- end }}
