{{- $monitor := .Values.metrics.serviceMonitor }}
{{- if $monitor.enabled -}}
# Only the headless Service has the port http, so each pod is scraped once.
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ include "kafka.name" . | quote }}
  labels:
    {{- merge ($monitor.labels | default dict | deepCopy) (include "kafka.labels" . | fromYaml) | toYaml | nindent 4 }}
spec:
  jobLabel: app.kubernetes.io/name
  selector:
    matchLabels:
      {{- include "kafka.labels" . | nindent 6 }}
  endpoints:
    - port: http
      path: /metrics
      {{- with $monitor.credentialsSecret }}
      basicAuth:
        username: {name: {{ quote . }}, key: username}
        password: {name: {{ quote . }}, key: password}
      {{- end }}
      {{- if .Values.tls.http }}
      scheme: https
      tlsConfig:
        serverName: {{ include "kafka.name" . }}.{{ .Release.Namespace }}.svc
        ca:
          secret: {name: {{ quote .Values.tls.secret }}, key: ca.crt}
      {{- end }}
{{- end }}
