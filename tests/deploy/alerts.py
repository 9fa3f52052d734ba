"""Checks that each alert fires on faulty metrics, is quiet on healthy metrics, and links to a runbook section."""

import json
from typing import Any

import yaml

import incidents
from commands import CACHE, DEPLOY, SCRATCH, Page, run, step

FILE = DEPLOY / "monitoring/alerts.yml"
# Constant time series in promtool's notation, with one value per minute for two days.
ZERO, ONE = "0x2880", "1x2880"
# The series of a healthy node.
SOUND = {
    "up": ONE,
    "pushrail_raft_is_leader": ONE,
    "pushrail_lease_remaining_seconds": ONE,
    "pushrail_raft_leader_changes_total": "1x2870 4x9",
    "pushrail_raft_applied_lag_entries": "20x2880",
    'pushrail_clock_offset_seconds{node="1"}': "-0.1x2880",
    'pushrail_publish_rejected_total{reason="QUOTA_EXCEEDED"}': "0+9x2880",
    "pushrail_oldest_pending_age_seconds": ONE,
    "pushrail_dead_letters": "5000+1x2880",
    'pushrail_credentials{state="sealed"}': ONE,
    'pushrail_raft_fsync_duration_seconds_bucket{le="0.1"}': "0+9x2880",
    'pushrail_raft_fsync_duration_seconds_bucket{le="1"}': "0+9x2880",
    'pushrail_raft_fsync_duration_seconds_bucket{le="+Inf"}': "0+9x2880",
    "pushrail_disk_free_bytes": "9000-1x2880",
    "pushrail_disk_reserve_bytes": "1000x2880",
    "pushrail_disk_reserve_reached": ZERO,
    "pushrail_state_mismatch": ZERO,
    "pushrail_snapshot_missing_bytes": ZERO,
    'pushrail_erasure_overdue_seconds{kind="keys"}': ZERO,
    "pushrail_verification_overdue_seconds": ZERO,
    "pushrail_scrub_overdue_seconds": ZERO,
    "pushrail_retention_overdue_seconds": ZERO,
    "pushrail_state_unsealed_eras": ZERO,
    'pushrail_emails_total{outcome="sent"}': "0+1x2880",
    'pushrail_emails_total{outcome="failed"}': "0+1x2880",
    # One backup is taken, and a later restart resets the metric to 0.
    "pushrail_backup_timestamp_seconds": "0x1999 120000x99 0x780",
    "pushrail_awaits_resume": ZERO,
    "pushrail_certificate_end_timestamp_seconds": "9000000x2880",
}
# For each alert, the series that differ from a healthy node's and must make it fire. `incidents` covers the alerts
# that need several nodes.
TROUBLE = {
    "NotScraped": {"up": "1x2000"},
    "NodeDown": {"up": ZERO},
    "MajorityDown": {"up": ZERO},
    "NoLeader": {"pushrail_lease_remaining_seconds": ZERO},
    "LeaderChangesOften": {"pushrail_raft_leader_changes_total": "0+1x2880"},
    "NodeBehind": {"pushrail_raft_applied_lag_entries": "5000x2880"},
    "ClockWrong": {'pushrail_clock_offset_seconds{node="1"}': "-7x2880"},
    "PublishesFail": {'pushrail_publish_rejected_total{reason="NODE_BUSY"}': "0+1x2880"},
    "DeliveriesLate": {"pushrail_oldest_pending_age_seconds": "0+60x2880"},
    "DeadLettersGrow": {"pushrail_dead_letters": "0+5x2880"},
    "CredentialsLocked": {'pushrail_credentials{state="locked"}': ONE},
    "DiskSlow": {'pushrail_raft_fsync_duration_seconds_bucket{le="0.1"}': ZERO},
    "DiskFillsUp": {"pushrail_disk_free_bytes": "9000-2x2880"},
    "DiskFull": {"pushrail_disk_free_bytes": "900x2880"},
    "DiskReserveReached": {"pushrail_disk_reserve_reached": ONE},
    "StatesDiffer": {"pushrail_state_mismatch": ONE},
    "SnapshotDoesNotFit": {"pushrail_snapshot_missing_bytes": "9000x2878 0 0"},
    "ErasureLate": {'pushrail_erasure_overdue_seconds{kind="keys"}': "0+60x2880"},
    "ComparisonLate": {"pushrail_verification_overdue_seconds": "0+60x2880"},
    "ScrubLate": {"pushrail_scrub_overdue_seconds": "0+60x2880"},
    "RetentionLate": {"pushrail_retention_overdue_seconds": "0+60x2880"},
    "SealingLate": {"pushrail_state_unsealed_eras": "0x2159 1x720"},
    "EmailFails": {'pushrail_emails_total{outcome="sent"}': ZERO},
    "BackupOld": {"pushrail_backup_timestamp_seconds": "60x2880"},
    "AwaitsResume": {"pushrail_awaits_resume": ONE},
    "CertificateEnds": {"pushrail_certificate_end_timestamp_seconds": "900000x2880"},
}


def rules() -> list[Any]:
    return yaml.safe_load(FILE.read_text())["groups"][0]["rules"]


def test() -> None:
    with step("alerts: each fires when it should"):
        sections = {"runbook.md#" + title.lower().replace(" ", "-") for title in Page(DEPLOY / "runbook.md").blocks}
        cases = [_case(SOUND, "ALERTS", [])]
        # Sealing an era may take 11 hours.
        sealing = {"up": ONE, "pushrail_state_unsealed_eras": "0x2219 1x660"}
        cases.append(_case(sealing, 'ALERTS{alertstate="firing"}', []))
        for rule in rules():
            assert rule["annotations"]["runbook"] in sections, rule
            name = rule["alert"].removeprefix("Pushrail")
            if name not in TROUBLE:
                assert any(name in incident.alerts for incident in incidents.INCIDENTS), f"{name} has no test"
                continue
            firing = f'count(ALERTS{{alertname="{rule["alert"]}", alertstate="firing"}})'
            used = {series: values for series, values in SOUND.items() if series.partition("{")[0] in rule["expr"]}
            cases.append(_case(used | TROUBLE[name], firing, [{"value": 1}]))
        tests = SCRATCH / "alerts.json"
        tests.write_text(json.dumps({"rule_files": [str(FILE)], "evaluation_interval": "1h", "tests": cases}))
        run(CACHE / "prometheus/promtool", "check", "rules", "--lint-fatal", FILE)
        run("env", f"TMPDIR={SCRATCH}", CACHE / "prometheus/promtool", "test", "rules", tests)
    with step("alerts: each incident raises only its own alerts, which name the node and the cause"):
        incidents.check(FILE)


def _case(series: dict[str, str], query: str, expected: list[Any]) -> Any:
    given = [
        {"series": (name if "{" in name else name + "{}").replace("{", '{job="pushrail",'), "values": values}
        for name, values in series.items()
    ]
    check = {"expr": query, "eval_time": "48h", "exp_samples": [{"labels": "{}"} | one for one in expected]}
    return {"interval": "1m", "input_series": given, "promql_expr_test": [check]}
