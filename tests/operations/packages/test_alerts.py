"""contrib/alerts.yaml: promtool evaluates each rule. In ../systems, Prometheus does so with real servers."""

import re

from tests.support.alerts import PREFIX, RULES, check_query

# alert: {series: (values of a healthy server, values that raise the alert)}, one for each of 30 minutes
CASES = {
    "Down": {'up{job="iggy-gateway-kafka"}': ("1x28 0 0", "1x25 0x4")},
    "Vanished": {'up{job="iggy-gateway-kafka"}': ("1x28 stale", "1x15 stale")},
    "RestartsOften": {'process_start_time_seconds{job="iggy-gateway-kafka"}': ("0x20 1 2x8", "0x20 1 2 3x7")},
    "NotReady": {"ready": ("1x28 0 0", "1x25 0x4")},
    "LogsErrors": {'log_lines_total{level="error"}': ("0 3x29", "0x28 1 1")},
    "ConnectionsNearLimit": {"connections_open": ("89x30", "91x30"), "connections_limit": ("100x30",) * 2},
    "NearLimit": {'limit_used_ratio{limit="users"}': ("0.79x30", "0.8x30")},
    "CertificateExpires": {"tls_certificate_expiry_timestamp_seconds": ("1300000x30", "1200000x30")},
    "OtherCertificateExpires": {'tls_earliest_expiry_timestamp_seconds{kind="certificate"}': ("1300000x30", "1200000x30")},
    "RevocationListOutdated": {'tls_earliest_expiry_timestamp_seconds{kind="revocation_list"}': ("3600x30", "60x30")},
    "OAuthKeysExpire": {"oauth_keys_valid_seconds": ("82800x30", "0x30")},
    "GroupFallsBehind": {"group_lag_records": ("90000-1000x30", "20000x30")},
    "GroupLostRecords": {"group_lost_records": ("_x27 5 5", "_x20 5x9")},
    "GroupBeyondEnd": {"group_offsets_beyond_end": ("_x27 1 1", "_x20 1x9")},
    "DiskAlmostFull": {"disk_free_bytes": ("11x30", "9x30"), "disk_size_bytes": ("100x30",) * 2},
    "WritesFail": {"append_failures_total": ("5x25 0x4", "0x28 1 1")},
    "DamagedRecords": {"damaged_reads_total": ("0x30", "0+1x30")},
    "RetentionPaused": {"retention_paused": ("0x30", "1x30")},
    "ReadsFail": {"failed_reads_total": ("0x30", "0+1x30")},
    "CompactionFails": {"compaction_failures_total": ("0x25 1x4", "0+1x30")},
    "IggyUnreachable": {"iggy_reachable": ("1x29 0", "1x25 0x4")},
    "RestartWouldFail": {'restart_blocked{cause="password"}': ("0x24 1x5", "0x15 1x14")},
    "IggyNodeUnusable": {'iggy_node_up{address="a:1"}': ("1x28 0 0", "1x25 0x4")},
    "PartitionsOffline": {"offline_partitions": ("0x29 1", "0x25 1x4")},
    "PartitionsUnderReplicated": {"under_replicated_partitions": ("0x26 3x3", "0x20 3x9")},
    "GatewayServesNothing": {"cluster_serving": ("1x29 0", "1x25 0x4")},
    "GroupsWithoutCoordinator": {
        'cluster_slots{state="here",instance="a"}': ("8x30", "8x30"),
        'cluster_slots{state="here",instance="b"}': ("8x30", "7x30"),
        'cluster_slots{state="loading",instance="b"}': ("0x30", "1x30"),
    },
    "GatewayMissing": {"cluster_gateways": ("3x28 2 2", "3x20 2x9")},
}


def series_of(alert, is_raised):
    """Each case has its own namespace, so that one evaluation covers all cases."""
    namespace = alert if is_raised else f"healthy {alert}"
    for selector, values in CASES[alert].items():
        name, _, labels = selector.rstrip("}").partition("{")
        name = name if name.startswith(("up", "process_")) else PREFIX + name
        yield {"series": f'{name}{{namespace="{namespace}",{labels}}}', "values": values[is_raised]}


def test_each_alert_fires_for_its_fault_and_not_for_a_healthy_server():
    assert re.findall(r"alert: IggyKafka(\w+)", RULES.read_text()) == list(CASES)
    series = [one for alert in CASES for is_raised in (False, True) for one in series_of(alert, is_raised)]
    firing = [f'{{alertname="IggyKafka{alert}",namespace="{alert}"}}' for alert in CASES]
    check_query(series, 'count by (alertname, namespace) (ALERTS{alertstate="firing"})', firing)
