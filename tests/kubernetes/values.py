"""Renders the chart with the values that adapt it to a platform, and checks the objects."""

import json
from typing import Any

import yaml

import incidents
from commands import DEPLOY, SCRATCH, run, step

REQUIRED = "requiredDuringSchedulingIgnoredDuringExecution"
LINUX = {"matchExpressions": [{"key": "kubernetes.io/os", "operator": "In", "values": ["linux"]}]}
# The scenario `options` also installs these values.
PLATFORM: dict[str, Any] = {
    "podSecurityContext": {"runAsUser": 1000680000, "runAsGroup": 1000680000, "fsGroup": 1000680000},
    "securityContext": {"runAsNonRoot": True},
    "priorityClassName": "system-cluster-critical",
    "podLabels": {"team": "events"},
    "affinity": {"nodeAffinity": {REQUIRED: {"nodeSelectorTerms": [LINUX]}}},
    "dnsConfig": {"options": [{"name": "ndots", "value": "2"}]},
    "service": {"annotations": {"for": "clients"}, "headlessAnnotations": {"for": "nodes"}},
    "serviceAccount": {"create": True, "annotations": {"for": "pods"}},
}


def check_values() -> None:
    with step("the platform's values reach every pod"):
        for name, pod in pods(**PLATFORM).items():
            spec = pod["spec"]
            assert pod["metadata"]["labels"]["team"] == "events"
            assert spec["securityContext"].items() > PLATFORM["podSecurityContext"].items()
            assert spec["containers"][0]["securityContext"].items() > PLATFORM["securityContext"].items()
            assert all(spec[key] == PLATFORM[key] for key in ("priorityClassName", "dnsConfig"))
            assert spec["affinity"]["nodeAffinity"] == PLATFORM["affinity"]["nodeAffinity"]
            assert ("podAntiAffinity" in spec["affinity"]) == (name == "nodes")
            assert spec["serviceAccountName"] == ("pushrail-rollout" if name == "rollout" else "pushrail")
        objects = render(**PLATFORM)
        annotated = ("Service/pushrail", "Service/pushrail-nodes", "ServiceAccount/pushrail")
        assert [objects[name]["metadata"]["annotations"]["for"] for name in annotated] == ["clients", "nodes", "pods"]
    with step("the nodes get the SMTP settings, and the password as a file"):
        email = {"server": "smtp.example:587", "username": "u", "from": "A <a@a.example>", "link": "https://a/{tenant}"}
        spec = pods(email=email)["nodes"]["spec"]
        variables = {variable["name"]: variable.get("value") for variable in spec["containers"][0]["env"]}
        assert all(variables[f"PUSHRAIL_EMAIL__{key.upper()}"] == value for key, value in email.items())
        (item,) = spec["volumes"][0]["projected"]["sources"][1]["secret"]["items"]
        assert variables["PUSHRAIL_EMAIL__PASSWORD_FILE"] == f"/etc/pushrail/secrets/{item['path']}"
    with step("the defaults can be turned off"):
        found = pods(
            platformAssignsUser=True,
            securityContext={"readOnlyRootFilesystem": False},
            affinity={"podAntiAffinity": {REQUIRED: []}},
        )
        for pod in found.values():
            assert set(pod["spec"]["securityContext"]) == {"runAsNonRoot", "fsGroupChangePolicy", "seccompProfile"}
            assert pod["spec"]["containers"][0]["securityContext"]["readOnlyRootFilesystem"] is False
        assert found["nodes"]["spec"]["affinity"] == {"podAntiAffinity": {REQUIRED: []}}
    with step("backups have their own account, and a scratch volume as large as a node's"):
        backup = {"s3": {"url": "s3://backups", "serviceAccountName": "s3", "scratchVolume": {"enabled": True}}}
        spec = pods(backup=backup, serviceAccount={"name": "mine"})["backup"]["spec"]
        assert spec["serviceAccountName"] == "s3"
        assert "ephemeral-storage" not in spec["containers"][0]["resources"]["requests"]
        claim = render(backup=backup, storage={"size": "2Ti"})["PersistentVolumeClaim/backup-scratch"]
        assert claim["spec"]["resources"]["requests"] == {"storage": "2Ti"}
    with step("incremental backups reserve no scratch space"):
        incremental = {"s3": {**backup["s3"], "incremental": True}}
        (container,) = pods(backup=incremental)["backup"]["spec"]["containers"]
        assert "--incremental" in container["args"] and "ephemeral-storage" not in container["resources"]["requests"]
        assert "PersistentVolumeClaim/backup-scratch" not in render(backup=incremental)
    with step("the chart's alerts fire only for its own cluster"):
        objects = render(serviceMonitor={"enabled": True}, prometheusRule={"enabled": True})
        job = objects["ServiceMonitor/pushrail"]["spec"]["endpoints"][0]["relabelings"][0]["replacement"]
        rules = SCRATCH / "chart-alerts.yml"
        rules.write_text(yaml.safe_dump(objects["PrometheusRule/pushrail"]["spec"]))
        incidents.check(rules, job, ignored_jobs=("pushrail/other",))


def pods(**values: Any) -> dict[str, Any]:
    objects = render(**values)
    return {
        "nodes": objects["StatefulSet/pushrail"]["spec"]["template"],
        "init": objects["Job/pushrail-init"]["spec"]["template"],
        "rollout": objects["Job/pushrail-rollout"]["spec"]["template"],
        "backup": objects["CronJob/backup"]["spec"]["jobTemplate"]["spec"]["template"],
        "maintenance": render(maintenance=1, **values)["Pod/maintenance"],
    }


def render(**values: Any) -> dict[str, Any]:
    text = run("helm", "template", DEPLOY / "helm/pushrail", "--values=-", text=json.dumps(values))
    return {f"{one['kind']}/{one['metadata']['name']}": one for one in yaml.safe_load_all(text) if one}
