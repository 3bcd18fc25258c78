{{- $name := include "kraftd.name" . }}
{{- $identity := dict "CLUSTER_ID" (include "kraftd.clusterId" .) "KAFKA_CONTROLLER_QUORUM_VOTERS" (include "kraftd.voters" .) }}
{{- $_ := set $identity "KAFKA_LISTENER_SECURITY_PROTOCOL_MAP" (print "CONTROLLER:" (include "kraftd.protocol" .)) }}

{{- /* Without a cluster to look at, as under Argo CD, Kubernetes itself refuses the change. */}}
{{- with (lookup "v1" "ConfigMap" .Release.Namespace $name).data }}
{{- if not (deepEqual . $identity) }}
{{- $count := splitList "," (toString .KAFKA_CONTROLLER_QUORUM_VOTERS) | len }}
{{- $tls := eq (toString .KAFKA_LISTENER_SECURITY_PROTOCOL_MAP) "CONTROLLER:SSL" | ternary "on" "off" }}
{{- $whose := $.Release.IsInstall | ternary "An earlier release has left a cluster. It" "This cluster" }}
{{- $cause := printf "%s has replicas=%d, clusterId=%s and TLS %s. These cannot change safely." $whose $count .CLUSTER_ID $tls }}
{{- fail (print $cause " Use the same values, or see \"What a release keeps\" and \"Delete the cluster\" in docs/KUBERNETES.md.") }}
{{- end }}
{{- end -}}

# What must not change while the claims exist. Like them, it outlives `helm uninstall`.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
  namespace: {{ quote .Release.Namespace }}
  labels: {{- include "kraftd.labels" (list . "controller") | nindent 4 }}
  annotations:
    helm.sh/resource-policy: keep
    # If this is refused, Argo CD changes nothing else.
    argocd.argoproj.io/sync-wave: "-1"
immutable: true
data: {{- toYaml $identity | nindent 2 }}
