# The bootstrap address.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "kafka.name" . | quote }}
  labels:
    {{- include "kafka.labels" . | nindent 4 }}
spec:
  {{- if eq .Values.backend "embedded" }}
  # With a full disk the one broker is not ready, but clients must reach it to consume and to delete records.
  publishNotReadyAddresses: true
  {{- end }}
  selector:
    {{- include "kafka.selector" . | nindent 4 }}
  ports:
    - {name: kafka, port: 9093, targetPort: kafka}
    {{- if .Values.embedded.iggyListener }}
    - {name: iggy, port: 8090, targetPort: iggy}
    {{- end }}
---
# The advertised host name of each pod. Gateways advertise a new gateway before its first readiness probe.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "kafka.headless" . }}
  labels:
    {{- include "kafka.labels" . | nindent 4 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    {{- include "kafka.selector" . | nindent 4 }}
  ports:
    - {name: kafka, port: 9093, targetPort: kafka}
    - {name: http, port: 9096, targetPort: http}
{{- if .Values.external.domain }}
{{- $type := include "kafka.externalType" . }}
{{- range $index := include "kafka.replicas" . | int | until }}
{{- $pod := printf "%s-%d" (include "kafka.name" $) $index }}
{{- $dns := dict "external-dns.alpha.kubernetes.io/hostname" (printf "%s.%s" $pod $.Values.external.domain) }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $pod }}-external
  labels:
    {{- include "kafka.labels" $ | nindent 4 }}
  annotations:
    {{- merge $dns ($.Values.external.annotations | default dict) | toYaml | nindent 4 }}
spec:
  type: {{ $type }}
  {{- if ne $type "ClusterIP" }}
  # ACLs and the throttling of wrong passwords need the client's own IP address.
  externalTrafficPolicy: Local
  {{- end }}
  {{- with $.Values.external.sourceRanges }}
  loadBalancerSourceRanges: {{ toJson . }}
  {{- end }}
  publishNotReadyAddresses: true
  selector:
    statefulset.kubernetes.io/pod-name: {{ $pod }}
  ports:
    - name: external
      port: 9094
      targetPort: external
      {{- if eq $type "NodePort" }}
      nodePort: {{ include "kafka.externalPort" (list $ $index) }}
      {{- end }}
{{- end }}
{{- end }}
