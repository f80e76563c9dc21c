"""Values of the Helm chart that its tests share."""

IMAGE = {"image": {"repository": "gateway"}}
EMBEDDED = IMAGE | {"embedded": {"superuserSecret": "user"}}
IGGY = IMAGE | {"backend": "iggy", "iggy": {"addresses": ["iggy:8090"], "credentialsSecret": "user"}}
SECURED = {
    "tls": {"secret": "certificate", "http": True},
    "sasl": {"enabled": True},
    "external": {"domain": "kafka.example"},
    "metrics": {"serviceMonitor": {"enabled": True, "credentialsSecret": "user"}},
}
WITH_MTLS = {"tls": {"secret": "certificate", "clientCaSecret": "ca"}, "external": {"domain": "kafka.example", "sourceRanges": ["10.0.0.0/8"]}}
SCHEDULED = {
    "imagePullSecrets": [{"name": "registry"}],
    "nodeSelector": {"disk": "ssd"},
    "tolerations": [{"key": "kafka", "operator": "Exists"}],
    "affinity": {"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [{"topologyKey": "zone", "labelSelector": {}}]}},
    "podAnnotations": {"team": "orders"},
    "podLabels": {"team": "orders"},
    "priorityClassName": "important",
    "serviceAccountName": "kafka",
    "extraVolumes": [{"name": "map", "configMap": {"name": "topics"}}],
    "extraVolumeMounts": [{"name": "map", "mountPath": "/map"}],
}
FORMS = {
    "embedded": EMBEDDED,
    "embedded-secured": EMBEDDED | SECURED | {"embedded": {"superuserSecret": "user", "iggyListener": True, "storage": {"className": "fast"}}},
    "embedded-maintenance": IMAGE | {"embedded": {"superuserSecret": "user", "maintenance": True}},
    "iggy": IGGY,
    "iggy-mtls-without-optional-values": IGGY | WITH_MTLS | dict.fromkeys([*SCHEDULED, "settings", "resources", "podSecurityContext"]) | {"fullnameOverride": "no"},
    "iggy-secured": IGGY | SECURED | SCHEDULED,
}
