"""An operator's copy of the guide's directory, and the installation that its commands create."""

import json
import shutil
import tempfile
from pathlib import Path
from typing import Any

import yaml

from commands import DEPLOY, SCRATCH, Page, eventually, run, step
from control_plane import CORE, call, items
from customer import Customer
from kubelet import Kubelet

GUIDE = Page(DEPLOY / "kubernetes/README.md")


class Installation:
    def __init__(self, kubelet: Kubelet, **values: Any) -> None:
        """Deletes the previous installation, and generates new keys."""
        self.kubelet = kubelet
        self.folder = Path(tempfile.mkdtemp(dir=SCRATCH)) / "kubernetes"
        shutil.copytree(DEPLOY / "kubernetes", self.folder, ignore=shutil.ignore_patterns("secrets"))
        for name in ("helm", "monitoring"):
            shutil.copytree(DEPLOY / name, self.folder.with_name(name))
        (self.folder / "values.yaml").write_text(yaml.safe_dump(values) if values else "")
        self.delete_namespace()
        self.paste("Keys")

    def delete_namespace(self) -> None:
        # If any pod is left, the namespace's controller checks again only after half of the pod's grace period.
        self.shell("kubectl -n pushrail delete statefulsets,cronjobs,jobs --all")
        self.shell("kubectl -n pushrail delete pods --all --grace-period=0 --force")
        self.shell("kubectl delete namespace pushrail --ignore-not-found")

    def shell(self, script: str) -> str:
        return run("bash", "-ec", f"cd {self.folder}\n{GUIDE.block('Shell functions')}\n{script}")

    def paste(self, title: str, number: int = 0) -> str:
        return self.shell(GUIDE.block(title, number))

    def store_keys(self) -> None:
        """Creates the Secret, in a namespace that enforces the strictest Pod Security Standard."""
        self.paste("Keys", 1)
        self.shell("kubectl label namespace pushrail pod-security.kubernetes.io/enforce=restricted")

    def customer(self, key: str = "admin-key") -> Customer:
        """Returns a customer who connects through the Service's full name, or else to each node."""
        hosts = ["pushrail.pushrail.svc.cluster.local"] + [f"pushrail-{n}.pushrail-nodes" for n in (1, 2, 3)]
        authority = self.folder / "secrets/ca.crt"
        return Customer(lambda args: self.shell(f"key=secrets/{key} admin {args}"), hosts.copy, authority)

    def status(self, key: str = "admin-key") -> Any:
        return json.loads(self.shell(f"key=secrets/{key} admin cluster status -o json"))

    def members(self, key: str = "admin-key") -> list[int]:
        return sorted(int(member["node"]) for member in self.status(key)["members"])

    def pods(self) -> dict[str, str]:
        """Returns the UID of each node's pod that is not being deleted."""
        found = (pod["metadata"] for pod in items(f"{CORE}/pods?labelSelector=app.kubernetes.io/name%3Dpushrail"))
        return {pod["name"]: pod["uid"] for pod in found if "deletionTimestamp" not in pod}

    def wait_for_nodes(self, count: int) -> None:
        def reached() -> bool:
            status = call("GET", "/apis/apps/v1/namespaces/pushrail/statefulsets/pushrail")["status"]
            ready = sum(pod.is_ready for pod in self.kubelet.nodes())
            return bool(status.get("readyReplicas") == ready == count)

        eventually(f"{count} ready nodes", reached)

    def wait_for_start(self, count: int) -> None:
        eventually(f"{count} running nodes", lambda: sum(pod.has_started for pod in self.kubelet.nodes()) == count)


def install(kubelet: Kubelet) -> tuple[Installation, Customer]:
    with step("the first install forms the cluster"):
        site = Installation(kubelet)
        site.store_keys()
        site.paste("Install")
        site.paste("Replace the bootstrap key")
        assert site.members() == [1, 2, 3]
        assert len({pod.spec["nodeName"] for pod in kubelet.nodes()}) == 3
        site.wait_for_nodes(3)
        customer = site.customer()
        customer.check_protected((site.folder / "secrets/admin-key").read_text())
        # The nodes accept the bootstrap key until the kubelet has removed its file.
        probe = 'key=secrets/first-key admin cluster status >/dev/null || echo "exit code $?"'
        eventually("the rejection of the bootstrap key", lambda: "exit code 4" in site.shell(probe))
    return site, customer
