"""Gives promtool the metrics of three nodes during incidents, and checks exactly which alerts fire."""

import json
from dataclasses import dataclass, field
from fnmatch import fnmatchcase
from itertools import accumulate
from pathlib import Path
from typing import Any

import yaml

from commands import CACHE, SCRATCH, run

NODES = (1, 2, 3)
CAUSES = ("sync_stalled", "apply_stalled", "lagging", "outbound_network")
# There is one sample per minute. An incident begins after the healthy minutes, and lasts until the end.
HEALTHY_MINUTES, INCIDENT_MINUTES = 6, 15

# Maps a pattern for the keys of `_healthy` to the values in each minute of the incident. The last value repeats, and
# None means that the series has disappeared. The last matching pattern applies.
Changes = dict[str, list[float | None]]


@dataclass
class Incident:
    name: str
    changes: Changes
    # The labels of each firing alert, by the alert's name.
    alerts: dict[str, list[str]] = field(default_factory=dict)
    # These alerts, and no others, fire from this minute of the incident to its end.
    from_minute: int = 3
    # The expected text, if only one alert fires.
    summary: str = ""


EACH_NODE = [f"instance=n{node}" for node in NODES]
UNREACHABLE: Changes = {"* peer_unreachable peer=3": [1], "* peer_round_trip_* peer=3": [0], "* members_live": [2]}
GONE: Changes = UNREACHABLE | {"n3 *": [None]}
INCIDENTS = [
    Incident("no incident", {}, from_minute=0),
    Incident("a dead node", GONE | {"n3 up": [0]}, {"NodeDown": ["instance=n3"]}),
    Incident("a dead node's target disappears", GONE | {"n3 up": [0, 0, 0, None]}, {"MemberMissing": ["peer=3"]}),
    Incident("a pod is replaced", {"* peer_unreachable peer=3": [1, 0], "n3 up": [None, 1]}, from_minute=0),
    Incident("a running node's target disappears", {"n3 *": [None]}, {"MemberNotScraped": ["peer=3"]}, from_minute=5),
    Incident("a removed node", {"* peer_* peer=3": [0], "* members*": [2], "n3 *": [None]}, from_minute=0),
    Incident(
        "two dead nodes without targets",
        {"* peer_unr*": [1], "* peer_round*": [0], "* members_live": [1], "* lease_*": [0], "n[23] *": [None]},
        {"MajorityDown": [""], "NoLeader": [""], "NodeDown": ["instance=n1"], "MemberMissing": ["peer=2", "peer=3"]},
    ),
    Incident(
        "a node is cut off",
        UNREACHABLE | {"n3 peer_unreachable *": [1], "n3 members_live": [1], "n3 lease_*": [0]},
        {"NodeDown": ["instance=n3"]},
    ),
    *(
        Incident(
            f"a node withdraws because of {cause}, and does not respond to probes",
            UNREACHABLE | {f"n3 node_* cause={cause}": [1], "n3 lease_*": [0], "n3 raft_applied_lag_entries": [5000]},
            {"NodeWithdrawn": [f"instance=n3 cause={cause}"]},
            summary=f"n3 has given up its work because of the fault {cause}.",
        )
        for cause in CAUSES[:3]
    ),
    Incident("one short withdrawal", {"n3 node_* cause=lagging": [1, 0]}, from_minute=0),
    Incident(
        "one node loses DNS, and returns on trial",
        {"n3 node_withdrawn cause=outbound_network": [1, 0, 1, 1, 0, 1, 1, 1, 0, 1], "n3 * outcome=delivered *": [0]},
        {"NodeWithdrawn": ["instance=n3 cause=outbound_network"]},
    ),
    Incident(
        "all nodes lose DNS, and the leader changes",
        {"* node_fault cause=outbound_network": [1], "n1 auto_*": [1, 1, 1, 0], "n2 auto_*": [0, 0, 0, 0, 1]},
        {"OutboundNetworkDown": [""]},
        summary="Automatic disabling is paused in {job}, because nodes cannot connect to destinations: n1 n2 n3.",
    ),
    Incident(
        "all disks stall",
        {"* node_fault cause=sync_stalled": [1]},
        {"NodeFaulty": [f"{node} cause=sync_stalled" for node in EACH_NODE]},
    ),
    Incident("all syncs take 400 ms", {"* le=0.25": [0]}, {"DiskSlow": EACH_NODE}, from_minute=10),
    Incident(
        "all attempts of one node fail",
        {"n2 * outcome=delivered *": [0]},
        {"AttemptsFail": ["instance=n2"]},
        from_minute=5,
        summary="Over 90% of the attempts on n2 fail. The most frequent cause is network.",
    ),
    Incident("a few retries on an idle cluster", {"* outcome=delivered *": [0], "* outcome=failed *": [2]}),
    Incident(
        "a broken link between followers",
        {"n2 peer_unreachable peer=3": [1], "n3 peer_unreachable peer=2": [1], "n[23] members_live": [2]},
        {"PeerLinkBroken": ["instance=n2 peer=3", "instance=n3 peer=2"]},
    ),
    Incident("all round trips take 150 ms", {"* peer_round_*": [0.15]}, {"PeerLinkSlow": EACH_NODE}, from_minute=5),
    Incident(
        "one slow link",
        {"n2 peer_round_trip_seconds peer=3": [0.3]},
        {"PeerLinkSlow": ["instance=n2"]},
        from_minute=5,
        summary="Round trips from n2 to other nodes take up to 300ms. The slowest link is to node 3.",
    ),
]


def check(file: Path, job: str = "pushrail", ignored_jobs: tuple[str, ...] = ()) -> None:
    """Checks a file of rules. The ignored jobs have the same incidents, but must raise no alerts."""
    rules = {rule["alert"]: rule for rule in yaml.safe_load(file.read_text())["groups"][0]["rules"]}
    cases = []
    for incident in INCIDENTS:
        series = [one for name in (job, *ignored_jobs) for one in _series(incident.changes, name)]
        cases.append({"name": incident.name, "interval": "1m", "input_series": series} | _checks(incident, rules, job))
    tests = SCRATCH / "incidents.json"
    tests.write_text(json.dumps({"rule_files": [str(file)], "evaluation_interval": "1m", "tests": cases}))
    run("env", f"TMPDIR={SCRATCH}", CACHE / "prometheus/promtool", "test", "rules", tests)


def _checks(incident: Incident, rules: dict[str, Any], job: str) -> dict[str, Any]:
    times = [f"{HEALTHY_MINUTES + minute}m" for minute in range(incident.from_minute, INCIDENT_MINUTES)]
    alerts = [f"alertname=Pushrail{name} job={job} {one}" for name, found in incident.alerts.items() for one in found]
    firing = 'count by (alertname, job, instance, peer, cause) (ALERTS{alertstate="firing"})'
    samples = [{"labels": _selector(alert), "value": 1} for alert in alerts]
    queries = [{"expr": firing, "eval_time": time, "exp_samples": samples} for time in times]
    checks: dict[str, Any] = {"promql_expr_test": queries}
    if incident.summary:
        labels = _labels(alerts[0])
        rule = rules[labels.pop("alertname")]
        annotations = rule["annotations"] | {"summary": incident.summary.format(job=job)}
        expected = {"exp_labels": labels | rule["labels"], "exp_annotations": annotations}
        checks["alert_rule_test"] = [{"alertname": rule["alert"], "eval_time": times[0], "exp_alerts": [expected]}]
    return checks


def _series(changes: Changes, job: str) -> list[dict[str, str]]:
    healthy = {key: value for node in NODES for key, value in _healthy(node).items()}
    changed: Changes = {}
    for pattern, values in changes.items():
        keys = [key for key in healthy if fnmatchcase(key, pattern)]
        assert keys, f"no series matches {pattern}"
        changed |= dict.fromkeys(keys, values)
    series = []
    for key, normal in healthy.items():
        instance, metric, *labels = key.split()
        values = [*[normal] * HEALTHY_MINUTES, *changed.get(key, [])]
        values += values[-1:] * INCIDENT_MINUTES
        if metric.endswith(("_total", "_bucket")):
            values = [*accumulate(value for value in values if value is not None), None]
        name = metric if metric == "up" else f"pushrail_{metric}"
        text = " ".join("stale" if value is None else str(value) for value in values)
        series.append({"series": name + _selector(f"job={job} instance={instance} {' '.join(labels)}"), "values": text})
    return series


def _healthy(node: int) -> dict[str, float]:
    """Returns a node's values by instance, metric and labels. A counter's value is its increase per minute."""
    values: dict[str, float] = {
        "up": 1,
        "raft_is_leader": int(node == 1),
        "lease_remaining_seconds": 1.8,
        "raft_applied_lag_entries": 3,
        "members": 3,
        "members_live": 3,
        "auto_disable_paused": 0,
        "attempts_total outcome=delivered cause=none": 600,
        "attempts_total outcome=failed cause=network": 200,
        "attempts_total outcome=failed cause=server": 100,
    }
    values |= {f"raft_fsync_duration_seconds_bucket le={limit}": 100 for limit in ("0.25", "0.5", "+Inf")}
    values |= {f"node_{state} cause={cause}": 0 for state in ("fault", "withdrawn") for cause in CAUSES}
    for peer in set(NODES) - {node}:
        values |= {f"peer_unreachable peer={peer}": 0, f"peer_round_trip_seconds peer={peer}": 0.07}
    return {f"n{node} {key}": value for key, value in values.items()}


def _selector(labels: str) -> str:
    return "{" + ",".join(f'{name}="{value}"' for name, value in _labels(labels).items()) + "}"


def _labels(text: str) -> dict[str, str]:
    return dict(pair.split("=") for pair in text.split())
