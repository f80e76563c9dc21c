# Three gateways that are one Kafka cluster in front of Iggy, for Kubernetes 1.28 or later.
# Set the image and IGGY_KAFKA_IGGY_ADDR, and create the Secret iggy-login: see docs/INSTALL.md.
# Clients connect to kafka:9093. Every pod that reaches this port can read, write and delete topics.
apiVersion: v1
kind: Service
metadata:
  name: kafka
spec:
  selector: {app.kubernetes.io/name: iggy-gateway-kafka}
  ports:
    - {name: kafka, port: 9093, targetPort: kafka}
---
# The host name of each gateway. The others advertise a new gateway before its first readiness probe.
apiVersion: v1
kind: Service
metadata:
  name: kafka-gateways
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app.kubernetes.io/name: iggy-gateway-kafka}
  ports:
    - {name: kafka, port: 9093, targetPort: kafka}
    - {name: http, port: 9096, targetPort: http}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: kafka
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app.kubernetes.io/name: iggy-gateway-kafka}
---
# Gateways need no disk. The StatefulSet gives each a stable node id and host name.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: kafka
spec:
  replicas: 3
  serviceName: kafka-gateways
  podManagementPolicy: Parallel
  minReadySeconds: 10
  selector:
    matchLabels: {app.kubernetes.io/name: iggy-gateway-kafka}
  template:
    metadata:
      labels: {app.kubernetes.io/name: iggy-gateway-kafka}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: 60
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        seccompProfile: {type: RuntimeDefault}
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {app.kubernetes.io/name: iggy-gateway-kafka}
      containers:
        - name: gateway
          image: localhost/iggy-gateway-kafka # replace it with your build of Containerfile
          env:
            - name: POD
              valueFrom:
                fieldRef: {fieldPath: metadata.name}
            - name: NAMESPACE
              valueFrom:
                fieldRef: {fieldPath: metadata.namespace}
            - name: IGGY_KAFKA_NODE_ID
              valueFrom:
                fieldRef: {fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']"}
            - name: IGGY_KAFKA_IGGY_USERNAME
              valueFrom:
                secretKeyRef: {name: iggy-login, key: username}
            - name: IGGY_KAFKA_IGGY_PASSWORD
              valueFrom:
                secretKeyRef: {name: iggy-login, key: password}
            - {name: IGGY_KAFKA_IGGY_ADDR, value: "iggy-0.iggy:8090,iggy-1.iggy:8090,iggy-2.iggy:8090"}
            - {name: IGGY_KAFKA_BACKEND, value: iggy}
            - {name: IGGY_KAFKA_CLUSTER, value: "on"}
            - {name: IGGY_KAFKA_BIND_ADDR, value: "0.0.0.0:9093"}
            - {name: IGGY_KAFKA_HTTP_ADDR, value: "0.0.0.0:9096"}
            - {name: IGGY_KAFKA_ADVERTISED_HOST, value: "$(POD).kafka-gateways.$(NAMESPACE).svc"}
            # Connect, Debezium and Streams need compacted topics. Iggy keeps all their records.
            - {name: IGGY_KAFKA_ACCEPT_COMPACT, value: "true"}
            # Connect asks for three copies of its topics, also if Iggy has fewer nodes.
            - {name: IGGY_KAFKA_ACCEPT_ANY_REPLICATION, value: "true"}
            - {name: IGGY_KAFKA_AUTO_CREATE_TOPICS, value: "true"}
            - {name: IGGY_KAFKA_DEFAULT_PARTITIONS, value: "6"}
            - {name: IGGY_KAFKA_TOPIC_DURABILITY, value: persisted}
          ports:
            - {name: kafka, containerPort: 9093}
            - {name: http, containerPort: 9096}
          livenessProbe:
            httpGet: {path: /live, port: http}
            timeoutSeconds: 5
          readinessProbe:
            httpGet: {path: /ready, port: http}
            periodSeconds: 5
            timeoutSeconds: 5
          # THREADS and MEMORY_BUDGET follow the limits.
          resources:
            requests: {cpu: 500m, memory: 1Gi}
            limits: {cpu: "2", memory: 1Gi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
