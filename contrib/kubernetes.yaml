# Three gateways to Iggy that are one Kafka cluster, for Kubernetes 1.28 or later: see docs/KUBERNETES.md.
# Set the image and IGGY_KAFKA_IGGY_ADDR in your copy, and create the Secret iggy-login.
# Clients connect to kafka:9093. Every pod that reaches this port can read, write and delete topics.
# tools/check_manifests --fix generates this file from the Helm chart.
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: "kafka"
  labels:
    app.kubernetes.io/instance: kafka
    app.kubernetes.io/name: iggy-gateway-kafka
spec:
  maxUnavailable: 1
  # No gateway is ready while Iggy is down, which must not block the drain of a node.
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      app.kubernetes.io/name: iggy-gateway-kafka
---
# The bootstrap address.
apiVersion: v1
kind: Service
metadata:
  name: "kafka"
  labels:
    app.kubernetes.io/instance: kafka
    app.kubernetes.io/name: iggy-gateway-kafka
spec:
  selector:
    app.kubernetes.io/name: iggy-gateway-kafka
  ports:
    - {name: kafka, port: 9093, targetPort: kafka}
---
# The advertised host name of each pod. Gateways advertise a new gateway before its first readiness probe.
apiVersion: v1
kind: Service
metadata:
  name: kafka-gateways
  labels:
    app.kubernetes.io/instance: kafka
    app.kubernetes.io/name: iggy-gateway-kafka
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: iggy-gateway-kafka
  ports:
    - {name: kafka, port: 9093, targetPort: kafka}
    - {name: http, port: 9096, targetPort: http}
---
# The StatefulSet gives each pod a stable node id and host name.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: "kafka"
  labels:
    app.kubernetes.io/instance: kafka
    app.kubernetes.io/name: iggy-gateway-kafka
spec:
  replicas: 3
  serviceName: kafka-gateways
  podManagementPolicy: Parallel
  minReadySeconds: 10
  selector:
    matchLabels:
      app.kubernetes.io/name: iggy-gateway-kafka
  template:
    metadata:
      labels:
        app.kubernetes.io/instance: kafka
        app.kubernetes.io/name: iggy-gateway-kafka
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: 60
      securityContext:
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 65532
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile:
          type: RuntimeDefault
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: iggy-gateway-kafka
      containers:
        - name: gateway
          image: "localhost/iggy-gateway-kafka:0.8.0"
          env:
            - name: POD
              valueFrom:
                fieldRef: {fieldPath: metadata.name}
            - name: NAMESPACE
              valueFrom:
                fieldRef: {fieldPath: metadata.namespace}
            # If none of these is an IPv4 address, the image listens on [::] in place of 0.0.0.0.
            - name: CHART_POD_IPS
              valueFrom:
                fieldRef: {fieldPath: status.podIPs}
            - {name: IGGY_KAFKA_BACKEND, value: iggy}
            - {name: IGGY_KAFKA_CLUSTER, value: "on"}
            - name: IGGY_KAFKA_NODE_ID
              valueFrom:
                fieldRef: {fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']"}
            - {name: IGGY_KAFKA_IGGY_ADDR, value: "iggy-0.iggy:8090,iggy-1.iggy:8090,iggy-2.iggy:8090"}
            - name: IGGY_KAFKA_IGGY_USERNAME
              valueFrom:
                secretKeyRef: {name: "iggy-login", key: username}
            - name: IGGY_KAFKA_IGGY_PASSWORD
              valueFrom:
                secretKeyRef: {name: "iggy-login", key: password}
            # The image prefers this file, which follows the Secret.
            - {name: CHART_IGGY_PASSWORD_FILE, value: /run/iggy-gateway-kafka/password}
            - {name: IGGY_KAFKA_TOPIC_DURABILITY, value: persisted}
            - {name: IGGY_KAFKA_BIND_ADDR, value: "0.0.0.0:9093"}
            - {name: IGGY_KAFKA_ADVERTISED_HOST, value: "$(POD).kafka-gateways.$(NAMESPACE).svc"}
            - {name: IGGY_KAFKA_HTTP_ADDR, value: "0.0.0.0:9096"}
            - {name: IGGY_KAFKA_ACCEPT_ANY_REPLICATION, value: "true"}
            - {name: IGGY_KAFKA_ACCEPT_COMPACT, value: "true"}
            - {name: IGGY_KAFKA_AUTO_CREATE_TOPICS, value: "true"}
            - {name: IGGY_KAFKA_DEFAULT_PARTITIONS, value: "6"}
          ports:
            - {name: kafka, containerPort: 9093}
            - {name: http, containerPort: 9096}
          # /live answers from the beginning of the start, so a long recovery needs no startup probe.
          livenessProbe:
            httpGet: {path: /live, port: http, scheme: HTTP}
            timeoutSeconds: 5
          readinessProbe:
            httpGet: {path: /ready, port: http, scheme: HTTP}
            periodSeconds: 5
            timeoutSeconds: 5
          resources:
            limits:
              cpu: "2"
              memory: 1Gi
            requests:
              cpu: 500m
              memory: 1Gi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - mountPath: /run/iggy-gateway-kafka
              name: chart-iggy-password
              readOnly: true
      volumes:
        - name: chart-iggy-password
          secret:
            defaultMode: 292
            items:
            - key: password
              path: password
            secretName: iggy-login
