# The release name is the name of the bootstrap Service: after `helm install kafka`, clients connect to
# kafka:9093. The chart creates no Secret; each value that ends with "Secret" names one of yours.

# A name in place of the release's, such as for a subchart.
fullnameOverride: ""

image:
  # Required: your build of Containerfile.
  repository: ""
  # In quotes, as "TAG" or "TAG@DIGEST". "": the version of the chart.
  tag: ""
  # "": Kubernetes decides by the tag.
  pullPolicy: IfNotPresent
imagePullSecrets: []

# embedded: one broker with a persistent volume. iggy: gateways that are one Kafka cluster, without volumes.
# An upgrade cannot change it.
backend: embedded
# null: one for the embedded log, and three gateways. 0 stops the pods, and deletes their external Services.
replicas: null

# true: the listeners accept IPv6 as well as IPv4. false: they do so only in a pod without an IPv4 address.
# A dual-stack cluster whose primary family is IPv6 needs true, because its probes and Services use IPv6.
ipv6: false

embedded:
  # Required with backend=embedded: keys "username" and "password" of the superuser. Only the first start
  # applies them; change the password with `users passwd`, and then in the Secret.
  superuserSecret: ""
  # Also serve Iggy clients, on port 8090 of the Service. They use TLS if tls.secret is set.
  iggyListener: false
  # The pod runs without the server, for `repair`, a restore or `users passwd` with kubectl exec.
  maintenance: false
  # Kubernetes refuses a later change of these. To grow the volume, edit its PersistentVolumeClaim.
  storage:
    size: 20Gi
    # Empty: the default StorageClass.
    className: ""

iggy:
  # Required with backend=iggy: HOST:PORT of the Iggy server, or of several nodes of its cluster.
  addresses: []
  # Required with backend=iggy: keys "username" and "password" of the gateways' Iggy user.
  # A new password in the Secret needs no restart, but a new username does.
  credentialsSecret: ""
  # persisted: Iggy syncs the records of new topics. replicated: it only writes them. buffered: it collects them in memory.
  # auto: the gateway chooses, so that they survive the kill of an Iggy node.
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

# A second listener on port 9094, and a Service for each pod. The pod kafka-0 advertises kafka-0.DOMAIN:9094,
# so point that name to its load balancer. ExternalDNS does so by itself.
external:
  # Empty: no external listener.
  domain: ""
  # NodePort: point each name to the node of its pod. ClusterIP: for a TCP proxy of your own.
  type: LoadBalancer
  # With NodePort, the pod kafka-N advertises this port plus N. It must end with 0.
  firstNodePort: 30090
  # Accept an external listener that lacks TLS or authentication.
  insecure: false
  # The networks that may connect, as CIDRs. Empty: all.
  sourceRanges: []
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
# Quote a number with more than 15 digits.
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

# OpenShift chooses the ids itself: set runAsUser, runAsGroup and fsGroup to null.
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}

# The chart's own labels win over these.
podLabels: {}
podAnnotations: {}
priorityClassName: ""
serviceAccountName: ""
nodeSelector: {}
tolerations: []
affinity: {}

# The labels that select the pods. Empty: the chart's name and the release. Kubernetes cannot change them later.
selectorLabels: {}
