# A controller that reads its certificates from the API server, as under Strimzi. Its account has no permission yet.
apiVersion: v1
kind: ServiceAccount
metadata: {name: reader}
---
apiVersion: v1
kind: Pod
metadata: {name: reader}
spec:
  serviceAccountName: reader
  securityContext: {runAsNonRoot: true, seccompProfile: {type: RuntimeDefault}}
  containers:
    - name: kraftd
      image: IMAGE
      securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
      env:
        - {name: KAFKA_PROCESS_ROLES, value: controller}
        - {name: KAFKA_NODE_ID, value: "1"}
        - {name: KAFKA_CONTROLLER_QUORUM_VOTERS, value: "1@localhost:9093"}
        - {name: KAFKA_CONTROLLER_LISTENER_NAMES, value: SSL}
        - {name: KAFKA_LISTENERS, value: "SSL://localhost:9093"}
        - {name: KAFKA_CONFIG_PROVIDERS, value: secrets}
        - {name: KAFKA_CONFIG_PROVIDERS_SECRETS_CLASS, value: io.strimzi.kafka.KubernetesSecretConfigProvider}
        - {name: KAFKA_SSL_CLIENT_AUTH, value: required}
        - {name: KAFKA_SSL_KEYSTORE_TYPE, value: PEM}
        - {name: KAFKA_SSL_KEYSTORE_KEY, value: "${secrets:kafka/reader:pod.key}"}
        - {name: KAFKA_SSL_KEYSTORE_CERTIFICATE_CHAIN, value: "${secrets:kafka/reader:pod.crt}"}
        - {name: KAFKA_SSL_TRUSTSTORE_TYPE, value: PEM}
        - {name: KAFKA_SSL_TRUSTSTORE_CERTIFICATES, value: "${secrets:kafka/reader:ca*}"}
