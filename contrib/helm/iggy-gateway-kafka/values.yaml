# The release name is the name of the bootstrap Service: after `helm install kafka`, clients connect to
# kafka:9093. The chart creates no Secret; each value that ends with "Secret" names one of yours.

image:
  # Required: your build of Containerfile.
  repository: ""
  # Empty: the version of the chart.
  tag: ""
  pullPolicy: IfNotPresent
imagePullSecrets: []

# embedded: one broker with a persistent volume. iggy: gateways that are one Kafka cluster, without volumes.
backend: embedded
# 0: one for the embedded log, and three gateways.
replicas: 0

embedded:
  # Keys "username" and "password" of the superuser, read at the first start only. Required with SASL.
  # Without it, the log of the first start has a random password for the user iggy.
  superuserSecret: ""
  # Also serve Iggy clients, on port 8090 of the Service. They use TLS if tls.secret is set.
  iggyListener: false
  storage:
    size: 20Gi
    # Empty: the default StorageClass.
    className: ""

iggy:
  # Required with backend=iggy: HOST:PORT of the Iggy server, or of several nodes of its cluster.
  addresses: []
  # Required with backend=iggy: keys "username" and "password" of the gateways' Iggy user.
  credentialsSecret: ""
  # persisted: Iggy acknowledges the records of new topics on disk. replicated: in memory.
  durability: persisted
  tls:
    enabled: false
    # Key "ca.crt" with the CA of Iggy's certificates. Empty: the system's CAs.
    caSecret: ""

tls:
  # Keys "tls.crt" and "tls.key". All Kafka listeners then use TLS. The certificate must be valid for the
  # Service and for each pod; `helm install` prints these names. A renewed Secret needs no restart.
  secret: ""
  # Key "ca.crt". Kafka clients then need a certificate from this CA (mTLS).
  clientCaSecret: ""
  # Health checks, metrics and the console use TLS too. A ServiceMonitor then needs the key "ca.crt" in tls.secret.
  http: false

sasl:
  # All Kafka clients must authenticate. For OAuth, add the SASL_OAUTHBEARER_ settings below.
  enabled: false

# A second listener on port 9094, and a LoadBalancer Service for each pod. The pod kafka-0 advertises
# kafka-0.DOMAIN:9094, so point that name to its load balancer. ExternalDNS does so by itself.
external:
  # Empty: no external listener.
  domain: ""
  # Accept an external listener that lacks TLS or authentication.
  insecure: false
  annotations: {}

metrics:
  # /metrics needs no authentication, and the pods get prometheus.io annotations.
  public: false
  # For the Prometheus Operator. Its job is named iggy-gateway-kafka, as contrib/alerts.yaml expects.
  serviceMonitor:
    enabled: false
    # Keys "username" and "password" of a user who may read the metrics. Required unless they are public.
    credentialsSecret: ""
    labels: {}

# Further settings of the server, by their names without IGGY_KAFKA_. Do not put passwords here.
settings:
  AUTO_CREATE_TOPICS: true

# Only for several gateways. A budget for the one embedded broker would block the drain of its node.
podDisruptionBudget:
  enabled: true
  maxUnavailable: 1

# THREADS and MEMORY_BUDGET follow the limits.
resources:
  requests: {cpu: 500m, memory: 1Gi}
  limits: {cpu: "2", memory: 1Gi}

# For files that a setting names, such as a topic map or the CA of an OAuth provider.
extraVolumes: []
extraVolumeMounts: []

podAnnotations: {}
nodeSelector: {}
tolerations: []
affinity: {}

# The labels that select the pods. Empty: the chart's name and the release. Kubernetes cannot change them later.
selectorLabels: {}
