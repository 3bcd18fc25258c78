# Alerts for kraftd controllers, in any dialect. Name this file in `rule_files` of Prometheus.
# The labels after `by` tell one cluster from another. If yours differ, replace them.
groups:
- name: kraftd
  rules:
  # These three follow the verdict of `kraftd status`. A controller that is cut off sees no leader, so the active one
  # can overrule it. But a finding about missing replicas counts from any controller, because their files may differ in
  # min.insync.replicas.
  - alert: KraftdCritical
    expr: |
      count by (job, namespace, cluster, strimzi_io_cluster) (
        kraftd_verdict{level="critical", code=~"brokers-down|broker-disk-missing|replicas-out-of-sync"}
        or kraftd_verdict{level="critical"} unless on (job, namespace, cluster, strimzi_io_cluster) (
          kraftd_verdict{level=~"healthy|warning"}
          and ignoring (code, level) kafka_controller_kafkacontroller_activecontrollercount == 1
        )
      )
    for: 30s
    labels: {severity: critical}
    annotations:
      summary: The quorum does not work, or clients fail. Run kraftd status.
      # As a label, the code would restart the wait of the alert whenever it changes.
      findings: &findings >-
        {{ range printf `topk by (code) (1, kraftd_verdict{job=%q, namespace=%q, cluster=%q, strimzi_io_cluster=%q} > 0)`
        $labels.job $labels.namespace $labels.cluster $labels.strimzi_io_cluster | query | sortByLabel "level"
        }}[{{ .Labels.level }}: {{ or .Labels.code "see kraftd status" }}]{{ end }}
      manual: docs/TROUBLESHOOTING.md

  - alert: KraftdUnknown
    expr: count by (job, namespace, cluster, strimzi_io_cluster) (kraftd_verdict{level="unknown"})
    for: 2m
    labels: {severity: warning}
    annotations:
      summary: A controller cannot check the cluster. Run kraftd status on its host.
      findings: *findings
      manual: docs/TROUBLESHOOTING.md

  - alert: KraftdWarning
    expr: |
      count by (job, namespace, cluster, strimzi_io_cluster) (kraftd_verdict{level!="healthy"})
      unless on (job, namespace, cluster, strimzi_io_cluster)
        ALERTS{alertname=~"KraftdCritical|KraftdUnknown", alertstate="firing"}
    for: 5m
    labels: {severity: warning}
    annotations:
      summary: Something needs attention, such as a lost voter or broker. Run kraftd status.
      findings: *findings
      manual: docs/TROUBLESHOOTING.md

  # The verdict names one finding, so an older problem could hide this one.
  - alert: KraftdVoterLost
    expr: max by (job, namespace, cluster, strimzi_io_cluster) (kraftd_voters_unavailable) > 0
    for: 5m
    labels: {severity: warning}
    annotations:
      summary: A voter is unavailable, so the quorum survives fewer failures. Run kraftd status.
      manual: docs/TROUBLESHOOTING.md#controllers-down

  # The second term keeps the alert for an hour if no controller is scraped at all.
  - alert: KraftdNoActiveController
    expr: |
      (
        sum by (job, namespace, cluster, strimzi_io_cluster) (kafka_controller_kafkacontroller_activecontrollercount)
        or 0 * count by (job, namespace, cluster, strimzi_io_cluster) (last_over_time(kraftd_build_info[1h]))
      ) != 1
    for: 1m
    labels: {severity: critical}
    annotations:
      summary: No controller can commit, or the active one is not scraped.
      manual: docs/TROUBLESHOOTING.md#controllers-down

  # The next four only name symptoms. The alerts of the verdict fire with them, and have the severity.
  # An idle quorum commits twice a second, unless you change metadata.max.idle.interval.ms.
  - alert: KraftdCommitsStalled
    expr: min by (job, namespace, cluster, strimzi_io_cluster) (kafka_controller_kafkacontroller_lastappliedrecordlagms) > 5000
    for: 30s
    labels: {severity: info}
    annotations:
      summary: The quorum commits nothing.
      manual: docs/TROUBLESHOOTING.md#commits-stalled

  - alert: KraftdOfflinePartitions
    expr: max by (job, namespace, cluster, strimzi_io_cluster) (kafka_controller_kafkacontroller_offlinepartitionscount) > 0
    for: 30s
    labels: {severity: info}
    annotations:
      summary: Partitions have no leader.
      manual: docs/TROUBLESHOOTING.md#brokers-and-partitions

  - alert: KraftdPartitionsBelowMinIsr
    expr: max by (job, namespace, cluster, strimzi_io_cluster) (kraftd_partitions_under_min_isr) > 0
    for: 1m
    labels: {severity: info}
    annotations:
      summary: Producers with acks=all cannot write to some partitions.
      manual: docs/INSPECTING.md#partitions

  - alert: KraftdFencedBrokers
    expr: max by (job, namespace, cluster, strimzi_io_cluster) (kafka_controller_kafkacontroller_fencedbrokercount) > 0
    for: 5m
    labels: {severity: info}
    annotations:
      summary: A broker is down, or cannot reach the active controller.
      manual: docs/TROUBLESHOOTING.md#brokers-and-partitions

  - alert: KraftdUncleanElection
    expr: |
      max by (job, namespace, cluster, strimzi_io_cluster) (
        increase(kafka_controller_controllerstats_uncleanleaderelections_total[5m])
        or increase(kafka_controller_controllerstats_uncleanleaderelectionspersec_total[5m])
        or increase(kafka_controller_controllerstats_uncleanleaderelectionspersec[5m])
      ) > 0
    labels: {severity: critical}
    annotations:
      summary: A replica that was out of sync became leader, so acknowledged messages may be lost.
      manual: docs/INSPECTING.md#partitions

  - alert: KraftdFrequentElections
    expr: |
      max by (job, namespace, cluster, strimzi_io_cluster) (
        delta(kafka_server_raftmetrics_current_epoch[10m]) or delta(kafka_server_raft_metrics_current_epoch[10m])
      ) >= 4
    labels: {severity: warning}
    annotations:
      summary: The leader of the quorum changes often. kraftd_elections_total shows the cause.
      manual: docs/QUORUM.md

  - alert: KraftdLiveBrokerFenced
    expr: increase(kraftd_broker_fencings_mistaken_total[1h]) > 0
    labels: {severity: warning}
    annotations:
      summary: A live broker seemed dead, probably because of a proxy.
      manual: docs/BROKERS.md#limits

  - alert: KraftdDiskStalled
    expr: kraftd_disk_wait_seconds > 3
    labels: {severity: warning}
    annotations:
      summary: The disk of this controller is stalled.
      manual: docs/MONITORING.md#health-checks

  # For short-lived certificates, lower the 14 days.
  - alert: KraftdCertificateExpiresSoon
    expr: kraftd_certificate_expiry_timestamp_seconds - time() < 14 * 86400
    labels: {severity: warning}
    annotations:
      summary: A certificate of this controller expires within 14 days, or has expired.
      manual: docs/SECURITY.md#renew-a-certificate
