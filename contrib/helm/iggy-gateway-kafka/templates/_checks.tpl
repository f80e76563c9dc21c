{{/* Fails with all missing and contradicting values. values.schema.json checks names and types. */}}
{{- define "kafka.check" -}}
{{- $v := .Values }}
{{- $monitor := $v.metrics.serviceMonitor }}
{{- $errors := list }}

{{- if not (regexMatch "^[a-z]([a-z0-9-]{0,48}[a-z0-9])?$" (include "kafka.name" .)) }}
  {{- $errors = append $errors "the release name or fullnameOverride becomes a host name: use at most 50 lower-case letters, digits and hyphens, and begin with a letter" }}
{{- end }}
{{- if not $v.image.repository }}
  {{- $errors = append $errors "image.repository is required: build the image of Containerfile, and push it to your registry" }}
{{- else if regexMatch "@|:[^/]*$" $v.image.repository }}
  {{- $errors = append $errors "image.repository has a tag or a digest: put those into image.tag, as TAG or TAG@DIGEST" }}
{{- end }}

{{- if eq $v.backend "iggy" }}
  {{- if not $v.iggy.addresses }}
    {{- $errors = append $errors "backend=iggy needs iggy.addresses, a list of HOST:PORT" }}
  {{- end }}
  {{- if not $v.iggy.credentialsSecret }}
    {{- $errors = append $errors "backend=iggy needs iggy.credentialsSecret, a Secret with the keys username and password" }}
  {{- end }}
  {{- if and $v.iggy.tls.caSecret (not $v.iggy.tls.enabled) }}
    {{- $errors = append $errors "iggy.tls.caSecret needs iggy.tls.enabled=true" }}
  {{- end }}
  {{- if or $v.embedded.superuserSecret $v.embedded.iggyListener $v.embedded.maintenance $v.embedded.storage.className }}
    {{- $errors = append $errors "the values below embedded need backend=embedded: Iggy has the records and users of gateways" }}
  {{- end }}
{{- else }}
  {{- if gt (int $v.replicas) 1 }}
    {{- $errors = append $errors "the embedded log is not replicated, so replicas can be at most 1; several pods need backend=iggy" }}
  {{- end }}
  {{- if or $v.iggy.addresses $v.iggy.credentialsSecret $v.iggy.tls.enabled $v.iggy.tls.caSecret }}
    {{- $errors = append $errors "the values below iggy need backend=iggy" }}
  {{- end }}
  {{- if not $v.embedded.superuserSecret }}
    {{- $errors = append $errors "backend=embedded needs embedded.superuserSecret, a Secret with the keys username and password" }}
  {{- end }}
{{- end }}

{{- if and (or $v.tls.clientCaSecret $v.tls.http) (not $v.tls.secret) }}
  {{- $errors = append $errors "tls.clientCaSecret and tls.http need tls.secret, the server's certificate" }}
{{- end }}
{{- $isSecure := and $v.tls.secret (include "kafka.authenticates" .) }}
{{- if and $v.external.domain (not $isSecure) (not $v.external.insecure) }}
  {{- $errors = append $errors "external.domain needs tls.secret, and sasl.enabled or tls.clientCaSecret for all listeners; in a trusted network, set external.insecure=true" }}
{{- end }}
{{- $type := include "kafka.externalType" . }}
{{- if and $v.external.sourceRanges (ne $type "LoadBalancer") }}
  {{- $errors = append $errors "external.sourceRanges needs external.type=LoadBalancer" }}
{{- end }}
{{- if and (eq $type "NodePort") (gt (int $v.replicas) 10) }}
  {{- $errors = append $errors "external.type=NodePort allows at most 10 replicas" }}
{{- end }}
{{- if and $monitor.enabled (not $v.metrics.public) (not $monitor.credentialsSecret) }}
  {{- $errors = append $errors "metrics.serviceMonitor needs its credentialsSecret, or metrics.public=true" }}
{{- end }}

{{- /* The settings that the chart sets itself, and the value to use in their place. */}}
{{- $managed := dict
  "^(BACKEND|BRIDGE_ENABLED|CLUSTER)$" "backend"
  "^(NODE_ID|INSTANCE_ID)$" "replicas"
  "^(BIND_ADDR|ADVERTISED_.*|LISTENERS|LISTENER_SECURITY_PROTOCOL_MAP)$" "external, ipv6, tls and sasl"
  "^HTTP_ADDR$" "ipv6"
  "^HTTP_PUBLIC_METRICS$" "metrics"
  "^(HTTP_TLS|TLS_CERT_FILE|TLS_KEY_FILE|TLS_CLIENT_CA_FILE)$" "tls"
  "^SASL_ENABLED$" "sasl.enabled"
  "^(DATA_DIR|ROOT_.*|IGGY_LISTEN_ADDR|IGGY_LISTEN_TLS)$" "embedded"
  "^(IGGY_(ADDR|USERNAME|PASSWORD.*|TLS_ENABLED|TLS_CA_FILE)|TOPIC_DURABILITY)$" "iggy" }}
{{- range $name, $value := $v.settings }}
  {{- if or (hasPrefix "IGGY_KAFKA_" $name) (not (regexMatch "^[A-Z][A-Z0-9_]*$" $name)) }}
    {{- $errors = append $errors (printf "settings.%s: write a name in capitals without IGGY_KAFKA_, such as RETENTION_MS" $name) }}
  {{- end }}
  {{- range $pattern, $instead := $managed }}
    {{- if regexMatch $pattern $name }}
      {{- $errors = append $errors (printf "settings.%s is set by the chart; see the value %s" $name $instead) }}
    {{- end }}
  {{- end }}
  {{- if and (eq $name "SASL_OAUTHBEARER_JWKS_ENDPOINT_URL") (not $v.sasl.enabled) }}
    {{- $errors = append $errors (printf "settings.%s needs sasl.enabled=true" $name) }}
  {{- end }}
{{- end }}

{{- if $errors }}
  {{- fail (printf "\n- %s" (join "\n- " $errors)) }}
{{- end }}
{{- end }}
