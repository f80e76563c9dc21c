{{- include "kafka.check" . }}
{{- $v := .Values }}
{{- $isEmbedded := eq $v.backend "embedded" }}
{{- $scheme := $v.tls.http | ternary "HTTPS" "HTTP" }}
{{- $tag := kindIs "string" $v.image.tag | ternary $v.image.tag (toJson $v.image.tag) }}
{{- $volumes := $v.extraVolumes | default list }}
{{- $mounts := $v.extraVolumeMounts | default list }}
{{- range $name, $secret := dict "tls" $v.tls.secret "client-ca" $v.tls.clientCaSecret "iggy-ca" $v.iggy.tls.caSecret }}
{{- if $secret }}
{{- $volumes = append $volumes (dict "name" $name "secret" (dict "secretName" $secret "defaultMode" 0440)) }}
{{- $mounts = append $mounts (dict "name" $name "mountPath" (print "/secrets/" $name) "readOnly" true) }}
{{- end }}
{{- end }}
{{- if $isEmbedded }}
{{- $mounts = append $mounts (dict "name" "data" "mountPath" "/data") }}
{{- else }}
{{- /* The mode also fits a pod without fsGroup. The path is not below /secrets, which can be an extra volume. */}}
{{- $password := dict "secretName" $v.iggy.credentialsSecret "defaultMode" 0444 "items" (list (dict "key" "password" "path" "password")) }}
{{- $volumes = append $volumes (dict "name" "chart-iggy-password" "secret" $password) }}
{{- $mounts = append $mounts (dict "name" "chart-iggy-password" "mountPath" "/run/iggy-gateway-kafka" "readOnly" true) }}
{{- end }}
{{- $annotations := $v.podAnnotations | default dict | deepCopy }}
{{- if $v.metrics.public }}
{{- $scrape := dict "prometheus.io/scrape" "true" "prometheus.io/port" "9096" "prometheus.io/scheme" (lower $scheme) }}
{{- $annotations = merge $annotations $scrape }}
{{- end -}}
# The StatefulSet gives each pod a stable node id and host name.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ include "kafka.name" . | quote }}
  labels:
    {{- include "kafka.labels" . | nindent 4 }}
spec:
  replicas: {{ include "kafka.replicas" . }}
  serviceName: {{ include "kafka.headless" . }}
  podManagementPolicy: Parallel
  minReadySeconds: 10
  selector:
    matchLabels:
      {{- include "kafka.selector" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- merge (include "kafka.labels" . | fromYaml) ($v.podLabels | default dict) | toYaml | nindent 8 }}
      {{- with $annotations }}
      annotations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: 60
      securityContext:
        {{- include "kafka.podSecurityContext" . | nindent 8 }}
      {{- if not $isEmbedded }}
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              {{- include "kafka.selector" . | nindent 14 }}
      {{- end }}
      {{- range $key := list "priorityClassName" "serviceAccountName" }}
      {{- with get $v $key }}
      {{ $key }}: {{ quote . }}
      {{- end }}
      {{- end }}
      {{- range $key := list "imagePullSecrets" "nodeSelector" "tolerations" "affinity" }}
      {{- with get $v $key }}
      {{ $key }}:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- end }}
      containers:
        - name: {{ $isEmbedded | ternary "broker" "gateway" }}
          image: {{ printf "%s:%s" $v.image.repository ($tag | default .Chart.AppVersion) | quote }}
          {{- with $v.image.pullPolicy }}
          imagePullPolicy: {{ . }}
          {{- end }}
          env:
            {{- include "kafka.environment" . | nindent 12 }}
          ports:
            - {name: kafka, containerPort: 9093}
            - {name: http, containerPort: 9096}
            {{- if $v.external.domain }}
            - {name: external, containerPort: 9094}
            {{- end }}
            {{- if $v.embedded.iggyListener }}
            - {name: iggy, containerPort: 8090}
            {{- end }}
          {{- if $v.embedded.maintenance }}
          command: [sh, -c, "trap 'exit 0' TERM; sleep infinity & wait"]
          {{- else }}
          # /live answers from the beginning of the start, so a long recovery needs no startup probe.
          livenessProbe:
            httpGet: {path: /live, port: http, scheme: {{ $scheme }}}
            timeoutSeconds: 5
          readinessProbe:
            httpGet: {path: /ready, port: http, scheme: {{ $scheme }}}
            periodSeconds: 5
            timeoutSeconds: 5
          {{- end }}
          {{- with $v.resources }}
          resources:
            {{- toYaml . | nindent 12 }}
          {{- end }}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          {{- with $mounts }}
          volumeMounts:
            {{- toYaml . | nindent 12 }}
          {{- end }}
      {{- with $volumes }}
      volumes:
        {{- toYaml . | nindent 8 }}
      {{- end }}
  {{- if $isEmbedded }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with $v.embedded.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests:
            storage: {{ quote $v.embedded.storage.size }}
  {{- end }}
