{{/* The keys with which a node or a tool reads the Secret. A controller notices when these files change. */}}
{{- define "kraftd.tlsKeys" -}}
{{- if .Values.tls.secretName -}}
config.providers: dir
config.providers.dir.class: org.apache.kafka.common.config.provider.DirectoryConfigProvider
config.providers.dir.param.allowed.paths: /etc/kafka/tls
ssl.keystore.type: PEM
ssl.keystore.key: ${dir:/etc/kafka/tls:tls.key}
ssl.keystore.certificate.chain: ${dir:/etc/kafka/tls:tls.crt}
ssl.truststore.type: PEM
ssl.truststore.certificates: ${dir:/etc/kafka/tls:ca.crt}
{{- end }}
{{- end }}

{{/* Returns the variable that sets a key. */}}
{{- define "kraftd.variable" -}}
KAFKA_{{ . | replace "_" "__" | replace "-" "___" | replace "." "_" | upper }}
{{- end }}

{{/*
The variables of a node. Takes the root, and the keys of its role.
Settings are in the pod instead of a ConfigMap, so one that prevents a start stops only the first pod of a rollout.
*/}}
{{- define "kraftd.env" -}}
{{- $root := first . }}
{{- $own := dict "controller.listener.names" "CONTROLLER" "log.dirs" "/var/lib/kafka/data/log" }}
{{- $own = merge $own (last .) (include "kraftd.tlsKeys" $root | fromYaml) }}
{{- if $root.Values.tls.secretName }}
{{- $_ := set $own "ssl.client.auth" "required" }}
{{- end }}

{{- $chosen := list }}
{{- range keys $root.Values.config }}{{ $chosen = append $chosen (include "kraftd.variable" .) }}{{ end }}
{{- range $root.Values.extraEnv }}{{ $chosen = append $chosen .name }}{{ end }}
{{- $reserved := list "node.id" "broker.id" "log.dir" "metadata.log.dir" "advertised.listeners" "listener.security.protocol.map" }}
{{- range concat (keys $own) $reserved (list "controller.quorum.voters" "controller.quorum.bootstrap.servers") }}
{{- if has (include "kraftd.variable" .) $chosen }}
{{- fail (printf "The chart manages %s. Remove it from config and extraEnv." .) }}
{{- end }}
{{- end }}
{{- if has "CLUSTER_ID" $chosen }}{{ fail "Remove CLUSTER_ID from extraEnv, and set clusterId." }}{{ end }}

{{- $trial := dict "default.replication.factor" 3 "min.insync.replicas" 2 "replica.fetch.backoff.ms" 200 "replica.fetch.wait.max.ms" 200 }}
{{- $trial = $root.Values.brokers.enabled | ternary $trial dict -}}
envFrom:
  - configMapRef: {name: {{ include "kraftd.name" $root }}}
env:
  - name: KAFKA_NODE_ID
    valueFrom: {fieldRef: {fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']"}}
  {{- range $key, $value := mergeOverwrite $trial $root.Values.config $own }}
  - name: {{ include "kraftd.variable" $key }}
    {{- /* toJson writes a large number without an exponent. Kubernetes turns $$ into $. */}}
    value: {{ kindIs "string" $value | ternary $value (toJson $value) | replace "$" "$$" | quote }}
  {{- end }}
{{- end }}

{{/* What the specs of all pods share. */}}
{{- define "kraftd.podSpec" -}}
{{- $volumes := prepend (.Values.extraVolumes | default list) (dict "name" "tmp" "emptyDir" dict) }}
{{- with .Values.tls.secretName }}
{{- $volumes = append $volumes (dict "name" "tls" "secret" (dict "secretName" . "defaultMode" 0440)) }}
{{- end -}}
automountServiceAccountToken: false
# A Service named kafka would add variables that Java takes for settings.
enableServiceLinks: false
securityContext: {{ toJson .Values.podSecurityContext }}
{{- range $field, $value := set (pick .Values "imagePullSecrets" "nodeSelector" "tolerations") "volumes" $volumes }}
{{- with $value }}
{{ $field }}: {{ toJson . }}
{{- end }}
{{- end }}
{{- end }}

{{- define "kraftd.mounts" -}}
- {name: tmp, mountPath: /tmp}
{{- if .Values.tls.secretName }}
- {name: tls, mountPath: /etc/kafka/tls, readOnly: true}
{{- end }}
{{- with .Values.extraVolumeMounts }}
{{ toYaml . }}
{{- end }}
{{- end }}

{{- define "kraftd.claimSpec" -}}
accessModes: [ReadWriteOnce]
resources: {requests: {storage: {{ quote .Values.persistence.size }}}}
{{- with .Values.persistence.storageClass }}
storageClassName: {{ quote . }}
{{- end }}
{{- end }}
