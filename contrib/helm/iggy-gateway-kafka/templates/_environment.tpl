{{/* A list of a prefix and a Secret becomes the variables PREFIX_USERNAME and PREFIX_PASSWORD. */}}
{{- define "kafka.credentials" -}}
{{- range $key := list "username" "password" }}
- name: IGGY_KAFKA_{{ first $ }}_{{ upper $key }}
  valueFrom:
    secretKeyRef: {name: {{ last $ | quote }}, key: {{ $key }}}
{{- end }}
{{- end }}

{{/* The variables of a pod. Kubernetes replaces $(NAME) with an earlier variable. */}}
{{- define "kafka.environment" -}}
{{- $v := .Values }}
{{- $host := printf "$(POD).%s.$(NAMESPACE).svc" (include "kafka.headless" .) }}
{{- $any := empty $v.ipv6 | ternary "0.0.0.0" "[::]" }}
{{- $protocol := include "kafka.protocol" . -}}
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
- {name: IGGY_KAFKA_BACKEND, value: {{ $v.backend }}}

{{- if eq $v.backend "iggy" }}
- {name: IGGY_KAFKA_CLUSTER, value: "on"}
- name: IGGY_KAFKA_NODE_ID
  valueFrom:
    fieldRef: {fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']"}
- {name: IGGY_KAFKA_IGGY_ADDR, value: {{ join "," $v.iggy.addresses | quote }}}
{{- include "kafka.credentials" (list "IGGY" $v.iggy.credentialsSecret) }}
# The image prefers this file, which follows the Secret.
- {name: CHART_IGGY_PASSWORD_FILE, value: /run/iggy-gateway-kafka/password}
- {name: IGGY_KAFKA_TOPIC_DURABILITY, value: {{ $v.iggy.durability }}}
{{- if $v.iggy.tls.enabled }}
- {name: IGGY_KAFKA_IGGY_TLS_ENABLED, value: "true"}
{{- end }}
{{- if $v.iggy.tls.caSecret }}
- {name: IGGY_KAFKA_IGGY_TLS_CA_FILE, value: /secrets/iggy-ca/ca.crt}
{{- end }}

{{- else }}
{{- /* A backup must lie outside the data directory, so that directory is not the mount point. */}}
- {name: IGGY_KAFKA_DATA_DIR, value: /data/log}
{{- include "kafka.credentials" (list "ROOT" $v.embedded.superuserSecret) }}
{{- if $v.embedded.iggyListener }}
- {name: IGGY_KAFKA_IGGY_LISTEN_ADDR, value: "{{ $any }}:8090"}
- {name: IGGY_KAFKA_IGGY_LISTEN_TLS, value: {{ empty $v.tls.secret | not | quote }}}
{{- end }}
{{- end }}

{{- /* The listener of BIND_ADDR is named kafka too, so both forms can run side by side during an upgrade. */}}
{{- if $v.external.domain }}
{{- if eq (include "kafka.externalType" .) "NodePort" }}
- name: INDEX
  valueFrom:
    fieldRef: {fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']"}
{{- end }}
- {name: IGGY_KAFKA_LISTENERS, value: "kafka:{{ $protocol }}://{{ $any }}:9093,external:{{ $protocol }}://{{ $any }}:9094"}
- {name: IGGY_KAFKA_ADVERTISED_LISTENERS, value: "kafka://{{ $host }}:9093,external://$(POD).{{ $v.external.domain }}:{{ include "kafka.externalPort" (list . "$(INDEX)") }}"}
{{- else }}
- {name: IGGY_KAFKA_BIND_ADDR, value: "{{ $any }}:9093"}
- {name: IGGY_KAFKA_ADVERTISED_HOST, value: {{ quote $host }}}
{{- if $v.sasl.enabled }}
- {name: IGGY_KAFKA_SASL_ENABLED, value: "true"}
{{- end }}
{{- end }}

{{- if $v.tls.secret }}
- {name: IGGY_KAFKA_TLS_CERT_FILE, value: /secrets/tls/tls.crt}
- {name: IGGY_KAFKA_TLS_KEY_FILE, value: /secrets/tls/tls.key}
{{- end }}
{{- if $v.tls.clientCaSecret }}
- {name: IGGY_KAFKA_TLS_CLIENT_CA_FILE, value: /secrets/client-ca/ca.crt}
{{- end }}
- {name: IGGY_KAFKA_HTTP_ADDR, value: "{{ $any }}:9096"}
{{- if $v.tls.http }}
- {name: IGGY_KAFKA_HTTP_TLS, value: "true"}
{{- end }}
{{- if $v.metrics.public }}
- {name: IGGY_KAFKA_HTTP_PUBLIC_METRICS, value: "true"}
{{- end }}

{{- /* JSON prints large numbers without an exponent. Kubernetes reads $$ as $. */}}
{{- range $name, $value := $v.settings }}
{{- if not (kindIs "invalid" $value) }}
{{- $text := kindIs "string" $value | ternary $value (toJson $value) }}
- {name: IGGY_KAFKA_{{ $name }}, value: {{ replace "$" "$$" $text | quote }}}
{{- end }}
{{- end }}
{{- end }}
