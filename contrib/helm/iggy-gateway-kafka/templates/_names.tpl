{{/* The headless Service, which gives each pod its host name. */}}
{{- define "kafka.headless" -}}
{{ .Release.Name }}-{{ eq .Values.backend "iggy" | ternary "gateways" "broker" }}
{{- end }}

{{- define "kafka.replicas" -}}
{{ .Values.replicas | int | default (eq .Values.backend "iggy" | ternary 3 1) }}
{{- end }}

{{- define "kafka.protocol" -}}
{{ .Values.sasl.enabled | ternary "SASL_" "" }}{{ empty .Values.tls.secret | ternary "PLAINTEXT" "SSL" }}
{{- end }}

{{- define "kafka.selector" -}}
{{- $own := dict "app.kubernetes.io/name" .Chart.Name "app.kubernetes.io/instance" .Release.Name -}}
{{ .Values.selectorLabels | default $own | toYaml }}
{{- end }}

{{- define "kafka.labels" -}}
{{- $own := dict "app.kubernetes.io/name" .Chart.Name "app.kubernetes.io/instance" .Release.Name -}}
{{ merge (include "kafka.selector" . | fromYaml) $own | toYaml }}
{{- end }}
