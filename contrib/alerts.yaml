# Alert rules for Prometheus. Name the scrape job iggy-gateway-kafka, or change the first three rules.
# The gateways with the same labels job and namespace count as one cluster.
groups:
  - name: iggy-kafka-server
    rules:
      - alert: IggyKafkaDown
        expr: up{job="iggy-gateway-kafka"} == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: Prometheus cannot read the metrics. Check the process, IGGY_KAFKA_HTTP_ADDR and the password, which on a gateway needs Iggy.

      - alert: IggyKafkaVanished
        expr: >-
          count by (job, namespace) (max_over_time(up{job="iggy-gateway-kafka"}[1d]))
          unless count by (job, namespace) (up{job="iggy-gateway-kafka"})
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: Service discovery finds no server, but found one within the last day. Check that its pod can start.

      - alert: IggyKafkaRestartsOften
        expr: changes(process_start_time_seconds{job="iggy-gateway-kafka"}[15m]) > 2
        labels: {severity: warning}
        annotations:
          summary: The server has restarted at least three times in 15 minutes. Check its log and its memory limit.

      - alert: IggyKafkaNotReady
        expr: iggy_kafka_gateway_ready == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: The server cannot serve clients. /ready has the reason.

      - alert: IggyKafkaLogsErrors
        expr: increase(iggy_kafka_gateway_log_lines_total{level="error"}[10m]) > 0
        labels: {severity: warning}
        annotations:
          summary: The server has logged an error.

      - alert: IggyKafkaConnectionsNearLimit
        expr: iggy_kafka_gateway_connections_open / iggy_kafka_gateway_connections_limit > 0.9
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: A listener uses over 90 % of its connections. Check IGGY_KAFKA_MAX_CONNECTIONS and open files.

      - alert: IggyKafkaNearLimit
        expr: iggy_kafka_gateway_limit_used_ratio >= 0.8
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: At least 80 % of a limit is used. OPERATING.md has the remedy for each, under "Limits that fill up".

      - alert: IggyKafkaCertificateExpires
        expr: iggy_kafka_gateway_tls_certificate_expiry_timestamp_seconds - time() < 14 * 86400
        labels: {severity: warning}
        annotations:
          summary: The TLS certificate has less than 14 days left.

      # "unless" leaves the broker's own certificate to the alert above.
      - alert: IggyKafkaOtherCertificateExpires
        expr: >-
          iggy_kafka_gateway_tls_earliest_expiry_timestamp_seconds{kind="certificate"} - time() < 14 * 86400
          unless iggy_kafka_gateway_tls_earliest_expiry_timestamp_seconds{setting="IGGY_KAFKA_TLS_CERT_FILE"}
          == ignoring (setting, kind) group_left iggy_kafka_gateway_tls_certificate_expiry_timestamp_seconds
        labels: {severity: warning}
        annotations:
          summary: A certificate of {{ $labels.setting }} has less than 14 days left. The log names its subject.

      - alert: IggyKafkaRevocationListOutdated
        expr: iggy_kafka_gateway_tls_earliest_expiry_timestamp_seconds{kind="revocation_list"} < time()
        labels: {severity: warning}
        annotations:
          summary: A revocation list in {{ $labels.setting }} is out of date, so newer revocations are not known.

      - alert: IggyKafkaOAuthKeysExpire
        expr: iggy_kafka_gateway_oauth_keys_valid_seconds < 12 * 3600
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The OAuth provider's keys cannot be loaded. Tokens are refused already, or within 12 hours.

      - alert: IggyKafkaGroupFallsBehind
        expr: >-
          iggy_kafka_gateway_group_lag_records > 10000
          and deriv(iggy_kafka_gateway_group_lag_records[10m]) >= 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: A group is over 10,000 records behind, and does not catch up.

      - alert: IggyKafkaGroupLostRecords
        expr: iggy_kafka_gateway_group_lost_records > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Records were deleted before a group read them. Check its consumers and the retention, or delete an unused group.

      - alert: IggyKafkaGroupBeyondEnd
        expr: iggy_kafka_gateway_group_offsets_beyond_end > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: A group's committed offset is beyond the end of a partition, so the group can skip records. Reset it.

  - name: iggy-kafka-embedded
    rules:
      - alert: IggyKafkaDiskAlmostFull
        expr: iggy_kafka_gateway_disk_free_bytes / iggy_kafka_gateway_disk_size_bytes < 0.1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Less than 10 % of the disk is free. Add space, or shorten the retention.

      - alert: IggyKafkaWritesFail
        expr: increase(iggy_kafka_gateway_append_failures_total[10m]) > 0
        labels: {severity: critical}
        annotations:
          summary: Records could not be written or synced. The log has the cause.

      - alert: IggyKafkaDamagedRecords
        expr: increase(iggy_kafka_gateway_damaged_reads_total[10m]) > 0
        labels: {severity: critical}
        annotations:
          summary: Stored records are damaged. The command verify names them, and repair removes them.

      - alert: IggyKafkaRetentionPaused
        expr: iggy_kafka_gateway_retention_paused == 1
        labels: {severity: critical}
        annotations:
          summary: The catalog may have lost changes. Check settings, users and ACLs, then delete the file retention-paused.

      - alert: IggyKafkaReadsFail
        expr: increase(iggy_kafka_gateway_failed_reads_total[10m]) > 0
        labels: {severity: warning}
        annotations:
          summary: A file of a partition could not be read. The log has the file and the cause.

      - alert: IggyKafkaCompactionFails
        expr: increase(iggy_kafka_gateway_compaction_failures_total[10m]) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: Compaction keeps failing. The log has the cause.

  - name: iggy-kafka-bridge
    rules:
      - alert: IggyKafkaIggyUnreachable
        expr: iggy_kafka_gateway_iggy_reachable == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: The Iggy server does not answer.

      - alert: IggyKafkaRestartWouldFail
        expr: iggy_kafka_gateway_restart_blocked == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Iggy would refuse a restart of this gateway, for its {{ $labels.cause }}. Do not restart it before you have followed its log.

      - alert: IggyKafkaIggyNodeUnusable
        expr: iggy_kafka_gateway_iggy_node_up == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: A gateway cannot reach the Iggy node at this address, or that node has lost its peers.

      - alert: IggyKafkaPartitionsOffline
        expr: iggy_kafka_gateway_offline_partitions > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: Clients cannot use some partitions. Start all Iggy nodes; the command topics --describe --unavailable-partitions lists them.

      - alert: IggyKafkaPartitionsUnderReplicated
        expr: iggy_kafka_gateway_under_replicated_partitions > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Some partitions have a replica that is down or lags. Do not restart another Iggy node.

      - alert: IggyKafkaGatewayServesNothing
        expr: iggy_kafka_gateway_cluster_serving == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: A gateway serves no partitions or groups. Check Iggy, and the network to its nodes.

      - alert: IggyKafkaGroupsWithoutCoordinator
        expr: sum by (job, namespace) (iggy_kafka_gateway_cluster_slots{state="here"}) < 16
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: Some of the 16 slots of groups have no gateway, or a gateway is not scraped.

      - alert: IggyKafkaGatewayMissing
        expr: >-
          max by (job, namespace) (iggy_kafka_gateway_cluster_gateways)
          < max by (job, namespace) (max_over_time(iggy_kafka_gateway_cluster_gateways[1h]))
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The cluster has fewer gateways than it had within the last hour.
