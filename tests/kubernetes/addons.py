"""Stand-ins for the parts of a Kubernetes cluster around the kubelet: machines, storage, DNS and cert-manager."""

import base64
import tempfile
from pathlib import Path

from commands import SCRATCH, run
from control_plane import CORE, call, items
from machines import HOSTS, naming

VOLUMES = SCRATCH / "volumes"


def register() -> None:
    """Registers five machines, and the custom resources that the chart uses. Their schemas accept any field."""
    for number in range(1, 6):
        name, size = f"machine-{number}", {"cpu": "8", "memory": "32Gi", "ephemeral-storage": "50Gi", "pods": "100"}
        metadata = {"name": name, "labels": {"kubernetes.io/hostname": name, "kubernetes.io/os": "linux"}}
        status = {"capacity": size, "allocatable": size, "conditions": [{"type": "Ready", "status": "True"}]}
        call("POST", "/api/v1/nodes", {"metadata": metadata, "status": status})
    schema = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
    for kind, group in (
        ("Certificate", "cert-manager.io"),
        ("Issuer", "cert-manager.io"),
        ("PrometheusRule", "monitoring.coreos.com"),
        ("ServiceMonitor", "monitoring.coreos.com"),
    ):
        plural = f"{kind.lower()}s"
        spec = {
            "group": group,
            "names": {"kind": kind, "plural": plural},
            "scope": "Namespaced",
            "versions": [{"name": "v1", "served": True, "storage": True, "schema": schema}],
        }
        definition = {"metadata": {"name": f"{plural}.{group}"}, "spec": spec}
        call("POST", "/apis/apiextensions.k8s.io/v1/customresourcedefinitions", definition)


def provision_volumes() -> None:
    """Creates an empty volume for each new claim. The controller manager binds them."""
    for claim in items(f"{CORE}/persistentvolumeclaims"):
        uid = claim["metadata"]["uid"]
        if not (VOLUMES / uid).exists():
            spec = {
                "accessModes": claim["spec"]["accessModes"],
                "capacity": claim["spec"]["resources"]["requests"],
                "claimRef": {"namespace": "pushrail", "name": claim["metadata"]["name"], "uid": uid},
                "hostPath": {"path": str(VOLUMES / uid)},
            }
            call("POST", "/api/v1/persistentvolumes", {"metadata": {"name": uid}, "spec": spec})
            (VOLUMES / uid / "lost+found").mkdir(parents=True)


def volume(claim: str) -> Path:
    return VOLUMES / call("GET", f"{CORE}/persistentvolumeclaims/{claim}")["spec"]["volumeName"]


def publish_names() -> None:
    """Writes the Services' ready endpoints to the hosts file. A Service's name resolves directly to its pods."""
    lines = ["127.0.0.1 localhost"]
    for group in items("/apis/discovery.k8s.io/v1/namespaces/pushrail/endpointslices"):
        service = group["metadata"]["labels"]["kubernetes.io/service-name"]
        for endpoint in group.get("endpoints") or []:
            if endpoint["conditions"]["ready"]:
                host = f"{endpoint['hostname']}.{service}" if "hostname" in endpoint else service
                names = [host + end for end in ("", ".pushrail", ".pushrail.svc", ".pushrail.svc.cluster.local")]
                lines.append(" ".join([endpoint["addresses"][0], *names]))
    # Overwrite the file without truncating it, because other processes are reading it.
    with naming, HOSTS.open("r+") as hosts:
        hosts.write("\n".join(lines).ljust(HOSTS.stat().st_size - 1) + "\n")


def issue_certificate() -> None:
    """Creates the Secret that the Certificate `pushrail` requests, with its host names."""
    request = call("GET", "/apis/cert-manager.io/v1/namespaces/pushrail/certificates/pushrail")
    if not request or call("GET", f"{CORE}/secrets/{request['spec']['secretName']}"):
        return
    with tempfile.TemporaryDirectory(dir=SCRATCH) as out:
        run("pushrail", "certs", "--out", out, "--node", "1=" + ",".join(request["spec"]["dnsNames"]))
        files = {"ca.crt": "ca.crt", "tls.crt": "node-1.crt", "tls.key": "node-1.key"}
        data = {key: base64.b64encode(Path(out, file).read_bytes()).decode() for key, file in files.items()}
    call("POST", f"{CORE}/secrets", {"metadata": {"name": request["spec"]["secretName"]}, "data": data})
