# The values from which tools/check_manifests --fix generates contrib/kubernetes.yaml.
image:
  repository: localhost/iggy-gateway-kafka
  # An image without a tag is then pulled at each start.
  pullPolicy: ""
backend: iggy
iggy:
  addresses: ["iggy-0.iggy:8090", "iggy-1.iggy:8090", "iggy-2.iggy:8090"]
  credentialsSecret: iggy-login
settings:
  # Connect, Debezium and Streams need compacted topics. Iggy keeps all their records.
  ACCEPT_COMPACT: true
  # Connect asks for three replicas of its topics, also if Iggy has fewer nodes.
  ACCEPT_ANY_REPLICATION: true
  DEFAULT_PARTITIONS: 6
# The selector of the manifests of 0.3.0 and earlier, so that kubectl apply can upgrade their StatefulSet.
selectorLabels:
  app.kubernetes.io/name: iggy-gateway-kafka
