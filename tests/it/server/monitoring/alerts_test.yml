# For `promtool test rules`. Each case has two clusters. After 30 minutes, only the sick one has an alert.
rule_files: [../../../../examples/prometheus/alerts.yml]
tests:
- interval: 1m
  input_series:
  - {series: 'kafka_controller_kafkacontroller_activecontrollercount{job="sick"}', values: 1x19 0x10}
  - {series: 'kafka_controller_kafkacontroller_activecontrollercount{job="well"}', values: 1x19 0 1x9}
  promql_expr_test:
  - <<: &firing {expr: 'count by (alertname, job) (ALERTS{alertstate="firing"})', eval_time: 30m}
    exp_samples: [{labels: '{alertname="KraftdNoActiveController", job="sick"}', value: 1}]
- interval: 1m
  input_series:
  - {series: 'kraftd_build_info{job="sick"}', values: 1x10 stale}
  - {series: 'kraftd_build_info{job="well"}', values: 1x30}
  - {series: 'kafka_controller_kafkacontroller_activecontrollercount{job="well"}', values: 1x30}
  promql_expr_test:
  - <<: *firing
    exp_samples: [{labels: '{alertname="KraftdNoActiveController", job="sick"}', value: 1}]
- interval: 1m
  input_series:
  - {series: 'kafka_controller_kafkacontroller_lastappliedrecordlagms{job="sick"}', values: 400x19 6000+60000x10}
  - {series: 'kafka_controller_kafkacontroller_lastappliedrecordlagms{job="well"}', values: 400x30}
  promql_expr_test:
  - <<: *firing
    exp_samples: [{labels: '{alertname="KraftdCommitsStalled", job="sick"}', value: 1}]
- interval: 1m
  input_series:
  - {series: 'kafka_controller_kafkacontroller_offlinepartitionscount{job="sick"}', values: 0x19 2x10}
  - {series: 'kafka_controller_kafkacontroller_offlinepartitionscount{job="well"}', values: 0x30}
  promql_expr_test:
  - <<: *firing
    exp_samples: [{labels: '{alertname="KraftdOfflinePartitions", job="sick"}', value: 1}]
- interval: 1m
  input_series:
  - {series: 'kraftd_partitions_under_min_isr{job="sick"}', values: 0x19 2x10}
  - {series: 'kraftd_partitions_under_min_isr{job="well"}', values: 0x29 2}
  promql_expr_test:
  - <<: *firing
    exp_samples: [{labels: '{alertname="KraftdPartitionsBelowMinIsr", job="sick"}', value: 1}]
- interval: 1m
  input_series:
  - {series: 'kafka_controller_kafkacontroller_fencedbrokercount{job="sick"}', values: 0x19 1x10}
  - {series: 'kafka_controller_kafkacontroller_fencedbrokercount{job="well"}', values: 0x27 1x2}
  promql_expr_test:
  - <<: *firing
    exp_samples: [{labels: '{alertname="KraftdFencedBrokers", job="sick"}', value: 1}]
- interval: 1m
  input_series:
  - {series: 'kafka_controller_controllerstats_uncleanleaderelections_total{job="sick"}', values: 1x28 2x1}
  - {series: 'kafka_controller_controllerstats_uncleanleaderelections_total{job="well"}', values: 1x30}
  promql_expr_test:
  - <<: *firing
    exp_samples: [{labels: '{alertname="KraftdUncleanElection", job="sick"}', value: 1}]
- interval: 1m
  input_series:
  - {series: 'kafka_controller_controllerstats_uncleanleaderelectionspersec_total{job="sick"}', values: 1x28 2x1}
  - {series: 'kafka_controller_controllerstats_uncleanleaderelectionspersec_total{job="well"}', values: 1x30}
  promql_expr_test:
  - <<: *firing
    exp_samples: [{labels: '{alertname="KraftdUncleanElection", job="sick"}', value: 1}]
- interval: 1m
  input_series:
  - {series: 'kafka_controller_controllerstats_uncleanleaderelectionspersec{job="sick"}', values: 1x28 2x1}
  - {series: 'kafka_controller_controllerstats_uncleanleaderelectionspersec{job="well"}', values: 1x30}
  promql_expr_test:
  - <<: *firing
    exp_samples: [{labels: '{alertname="KraftdUncleanElection", job="sick"}', value: 1}]
- interval: 1m
  input_series:
  - {series: 'kafka_server_raftmetrics_current_epoch{job="sick"}', values: 7x24 8+1x5}
  - {series: 'kafka_server_raftmetrics_current_epoch{job="well"}', values: 7x27 8+1x2}
  promql_expr_test:
  - <<: *firing
    exp_samples: [{labels: '{alertname="KraftdFrequentElections", job="sick"}', value: 1}]
- interval: 1m
  input_series:
  - {series: 'kafka_server_raft_metrics_current_epoch{job="sick"}', values: 7x24 8+1x5}
  - {series: 'kafka_server_raft_metrics_current_epoch{job="well"}', values: 7x27 8+1x2}
  promql_expr_test:
  - <<: *firing
    exp_samples: [{labels: '{alertname="KraftdFrequentElections", job="sick"}', value: 1}]
- interval: 1m
  input_series:
  - {series: 'kraftd_broker_fencings_mistaken_total{job="sick"}', values: 0x19 1x10}
  - {series: 'kraftd_broker_fencings_mistaken_total{job="well"}', values: 1x30}
  promql_expr_test:
  - <<: *firing
    exp_samples: [{labels: '{alertname="KraftdLiveBrokerFenced", job="sick"}', value: 1}]
- interval: 1m
  input_series:
  - {series: 'kraftd_disk_wait_seconds{job="sick"}', values: 0x29 4}
  - {series: 'kraftd_disk_wait_seconds{job="well"}', values: 0.5x30}
  promql_expr_test:
  - <<: *firing
    exp_samples: [{labels: '{alertname="KraftdDiskStalled", job="sick"}', value: 1}]
- interval: 1m
  input_series:
  - {series: 'kraftd_certificate_expiry_timestamp_seconds{job="sick"}', values: 1200000x30}
  - {series: 'kraftd_certificate_expiry_timestamp_seconds{job="well"}', values: 1300000x30}
  promql_expr_test:
  - <<: *firing
    exp_samples: [{labels: '{alertname="KraftdCertificateExpiresSoon", job="sick"}', value: 1}]
# The verdict. In the well cluster, a controller restarts. In the sick one, the finding keeps changing.
- interval: 1m
  input_series:
  - {series: 'kraftd_verdict{job="sick", level="critical", code="brokers-down"}', values: _x27 2 stale 2 stale}
  - {series: 'kraftd_verdict{job="sick", level="critical", code="topic-refused"}', values: _x26 2 stale 2 stale 2}
  - {series: 'kraftd_verdict{job="well", level="healthy"}', values: 0x26 stale}
  - {series: 'kraftd_verdict{job="well", level="warning", code="controllers-down"}', values: _x27 1x2 stale}
  - {series: 'kraftd_verdict{job="well", level="critical", code="no-leader"}', values: _x30 2}
  promql_expr_test:
  - <<: *firing
    exp_samples: [{labels: '{alertname="KraftdCritical", job="sick"}', value: 1}]
- interval: 1m
  input_series:
  - {series: 'kraftd_verdict{job="sick", instance="1", level="critical", code="brokers-down"}', values: 2x30}
  - {series: 'kraftd_verdict{job="sick", instance="2", level="warning", code="voter-copying"}', values: 1x30}
  - {series: 'kafka_controller_kafkacontroller_activecontrollercount{job="sick", instance="1"}', values: 1x30}
  - {series: 'kraftd_verdict{job="well", instance="1", level="healthy"}', values: 0x30}
  promql_expr_test:
  - <<: *firing
    exp_samples: [{labels: '{alertname="KraftdCritical", job="sick"}', value: 1}]
  alert_rule_test:
  - alertname: KraftdCritical
    eval_time: 30m
    exp_alerts:
    - exp_labels: {job: sick, severity: critical}
      exp_annotations:
        summary: The quorum does not work, or clients fail. Run kraftd status.
        findings: '[critical: brokers-down][warning: voter-copying]'
        manual: docs/TROUBLESHOOTING.md
# A voter is cut off.
- interval: 1m
  input_series:
  - {series: 'kraftd_verdict{job="sick", instance="1", level="warning", code="controllers-unreachable"}', values: 1x30}
  - {series: 'kraftd_verdict{job="sick", instance="2", level="critical", code="controllers-unreachable"}', values: 2x30}
  - {series: 'kafka_controller_kafkacontroller_activecontrollercount{job="sick", instance="1"}', values: 1x30}
  - {series: 'kafka_controller_kafkacontroller_activecontrollercount{job="sick", instance="2"}', values: 0x30}
  promql_expr_test:
  - <<: *firing
    exp_samples: [{labels: '{alertname="KraftdWarning", job="sick"}', value: 1}]
- interval: 1m
  input_series:
  - {series: 'kraftd_verdict{job="sick", level="unknown", code="security-mismatch"}', values: 3x30}
  - {series: 'kraftd_verdict{job="well", level="unknown"}', values: _x30 3}
  promql_expr_test:
  - <<: *firing
    exp_samples: [{labels: '{alertname="KraftdUnknown", job="sick"}', value: 1}]
# Only the file of a standby has min.insync.replicas.
- interval: 1m
  input_series:
  - {series: 'kraftd_verdict{job="sick", instance="1", level="warning", code="replicas-out-of-sync"}', values: 1x30}
  - {series: 'kraftd_verdict{job="sick", instance="2", level="critical", code="replicas-out-of-sync"}', values: 2x30}
  - {series: 'kafka_controller_kafkacontroller_activecontrollercount{job="sick", instance="1"}', values: 1x30}
  promql_expr_test:
  - <<: *firing
    exp_samples: [{labels: '{alertname="KraftdCritical", job="sick"}', value: 1}]
- interval: 1m
  input_series:
  - {series: 'kraftd_voters_unavailable{job="sick"}', values: 0x19 1x10}
  - {series: 'kraftd_voters_unavailable{job="well"}', values: 0x27 1x2}
  promql_expr_test:
  - <<: *firing
    exp_samples: [{labels: '{alertname="KraftdVoterLost", job="sick"}', value: 1}]
