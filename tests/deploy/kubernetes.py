"""Quick checks of the plain Kubernetes manifests. tests/kubernetes/run installs them and the chart."""

import hashlib
import tomllib

import yaml

from commands import CACHE, DEPLOY, run, step

FOLDER = DEPLOY / "kubernetes"
CHART = DEPLOY / "helm/pushrail"


def test() -> None:
    # values.yaml is the user's own file.
    manifests = sorted(file for file in FOLDER.glob("*.yaml") if file.name != "values.yaml")
    with step("kubernetes: the manifests are current"):
        files = sorted((file for file in CHART.rglob("*") if file.is_file()), key=str) + manifests
        checksum = hashlib.sha256(b"".join(file.read_bytes() for file in files)).hexdigest()
        assert checksum == (FOLDER / "generated.sha256").read_text().strip(), "run deploy/kubernetes/generate"
    with step("kubernetes: the chart has the current alerts"):
        _, _, copy = (CHART / "alerts.yml").read_text().partition("\n")
        assert copy == (DEPLOY / "monitoring/alerts.yml").read_text(), "run deploy/kubernetes/generate"
    with step("kubernetes: the chart has Pushrail's version"):
        version = tomllib.loads((DEPLOY.parent / "Cargo.toml").read_text())["workspace"]["package"]["version"]
        chart = yaml.safe_load((CHART / "Chart.yaml").read_text())
        assert chart["version"] == chart["appVersion"] == version
    with step("kubernetes: schemas"):
        run(CACHE / "python/bin/kubernetes-validate", "--strict", "-k", "1.32", *manifests)
