apiVersion: v2
name: iggy-gateway-kafka
description: A Kafka broker with its own log, or several gateways to Apache Iggy
type: application
version: 0.8.0
appVersion: 0.8.0
# A gateway takes its node id from the label apps.kubernetes.io/pod-index.
kubeVersion: ">=1.28.0-0"
keywords: [kafka, iggy]
