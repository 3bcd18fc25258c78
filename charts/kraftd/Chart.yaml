apiVersion: v2
name: kraftd
description: Controllers for an Apache Kafka cluster in KRaft mode
type: application
version: 0.1.0
appVersion: 0.1.0
# A pod has its index as a label from this release on.
kubeVersion: ">=1.28.0-0"
keywords: [kafka, kraft]
annotations:
  licenses: Apache-2.0
