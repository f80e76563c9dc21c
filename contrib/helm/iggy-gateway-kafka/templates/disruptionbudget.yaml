{{- if and .Values.podDisruptionBudget.enabled (gt (include "kafka.replicas" . | int) 1) -}}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "kafka.name" . | quote }}
  labels:
    {{- include "kafka.labels" . | nindent 4 }}
spec:
  maxUnavailable: {{ .Values.podDisruptionBudget.maxUnavailable }}
  # No gateway is ready while Iggy is down, which must not block the drain of a node.
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      {{- include "kafka.selector" . | nindent 6 }}
{{- end }}
