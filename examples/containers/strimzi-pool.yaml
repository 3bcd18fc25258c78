# Switches a KafkaNodePool with `roles: [controller]` to kraftd:
#   kubectl patch kafkanodepool POOL --type merge --patch-file strimzi-pool.yaml
# The patch replaces the lists below, and a pool's `pod` and `kafkaContainer` hide those in the Kafka resource.
# If you have such templates, copy their entries here first.
spec:
  template:
    pod:
      volumes:
        - name: kraftd
          # Name the image as you have pushed it to your registry.
          image: {reference: "kraftd:0.1.0"}
    kafkaContainer:
      volumeMounts:
        - {name: kraftd, mountPath: /mnt/kraftd}
      env:
        - {name: JAVA_HOME, value: /mnt/kraftd/launcher}
        # "off" gives the controllers back to Java.
        - {name: KRAFTD, value: "on"}
