{{- define "kafka.name" -}}
{{ .Values.fullnameOverride | default .Release.Name }}
{{- end }}

{{/* The headless Service, which gives each pod its host name. */}}
{{- define "kafka.headless" -}}
{{ include "kafka.name" . }}-{{ eq .Values.backend "iggy" | ternary "gateways" "broker" }}
{{- end }}

{{- define "kafka.replicas" -}}
{{- $usual := eq .Values.backend "iggy" | ternary 3 1 -}}
{{ kindIs "invalid" .Values.replicas | ternary $usual (int .Values.replicas) }}
{{- end }}

{{- define "kafka.protocol" -}}
{{ .Values.sasl.enabled | ternary "SASL_" "" }}{{ empty .Values.tls.secret | ternary "PLAINTEXT" "SSL" }}
{{- end }}

{{/* Not empty if the clients of all listeners must authenticate. Two settings can switch mTLS off. */}}
{{- define "kafka.authenticates" -}}
{{- $settings := .Values.settings | default dict }}
{{- $isWeakened := or (and .Values.external.domain $settings.TLS_CLIENT_AUTH_LISTENERS) (eq (toString $settings.TLS_CLIENT_AUTH | trimAll " \"'" | lower) "none") }}
{{- if or .Values.sasl.enabled (and .Values.tls.clientCaSecret (not $isWeakened)) }}true{{ end }}
{{- end }}

{{/* The name is not .Chart.Name, which an alias changes: the alerts select the job by it. */}}
{{- define "kafka.ownLabels" -}}
app.kubernetes.io/name: iggy-gateway-kafka
app.kubernetes.io/instance: {{ include "kafka.name" . | quote }}
{{- end }}

{{- define "kafka.selector" -}}
{{ .Values.selectorLabels | default (include "kafka.ownLabels" . | fromYaml) | toYaml }}
{{- end }}

{{- define "kafka.labels" -}}
{{ merge (include "kafka.selector" . | fromYaml) (include "kafka.ownLabels" . | fromYaml) | toYaml }}
{{- end }}

{{/* `helm upgrade --reuse-values` of a release of chart 0.4.0 does not see values.yaml, and needs its defaults here. */}}
{{- define "kafka.podSecurityContext" -}}
{{- $given := .Values.podSecurityContext | default dict }}
{{- $context := dict }}
{{- if not (or $given.seccompProfile $given.fsGroupChangePolicy) }}
  {{- $context = dict "runAsNonRoot" true "runAsUser" 65532 "runAsGroup" 65532 "fsGroup" 65532
    "fsGroupChangePolicy" "OnRootMismatch" "seccompProfile" (dict "type" "RuntimeDefault") }}
{{- end }}
{{- range $key, $value := $given }}
  {{- $context = kindIs "invalid" $value | ternary (omit $context $key) (set (deepCopy $context) $key $value) }}
{{- end }}
{{- toYaml $context }}
{{- end }}

{{- define "kafka.externalType" -}}
{{ .Values.external.type | default "LoadBalancer" }}
{{- end }}

{{/* The port that outside clients use, from a list of the context and a pod's index. Kubernetes cannot add
numbers in a variable, so the index is the last digit of a node port. */}}
{{- define "kafka.externalPort" -}}
{{- $external := (first .).Values.external }}
{{- if eq (include "kafka.externalType" (first .)) "NodePort" -}}
{{ div ($external.firstNodePort | default 30090) 10 }}{{ last . }}
{{- else -}}
9094
{{- end }}
{{- end }}
