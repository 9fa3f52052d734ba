"""Runs the commands of deploy/kubernetes/README.md. A stand-in for `kubectl` starts real nodes as the manifests say.
Each new pod has a new address."""

import shlex
import ssl
import uuid
from pathlib import Path
from typing import Any

import yaml

from commands import CACHE, DEPLOY, SCRATCH, Page, eventually, fails, run, step
from containers import Container, image, lines
from customer import Customer, https
from machines import Machine, Mount

FOLDER = DEPLOY / "kubernetes"


class Kubernetes:
    """The namespace `pushrail`, with its objects, volumes and pods."""

    def __init__(self, name: str, local_folder: Path) -> None:
        self.volumes, self.local_folder = SCRATCH / name, local_folder
        self.objects: dict[str, Any] = {}
        self.secrets: dict[str, dict[str, Path]] = {}
        self.pods: dict[str, Container] = {}
        self.nodes: list[str] = []

    @property
    def stateful_set(self) -> Any:
        return self.objects["statefulset/pushrail"]

    def paste(self, block: str) -> str:
        return "".join(self._command(shlex.split(line.removeprefix("kubectl -n pushrail"))) for line in lines(block))

    def _command(self, words: list[str]) -> str:
        match words:
            case ["kubectl", "create", "namespace", "pushrail"] | ["wait", "--for=delete" | "--for=create", *_]:
                pass
            case ["create", "secret", "generic", name, *flags]:
                files = [flag.removeprefix("--from-file=").split("=") for flag in flags]
                self.secrets[name] = {Path(file[0]).name: self.local_folder / file[-1] for file in files}
            case ["apply", *flags]:
                for file in flags[1::2]:
                    self._apply(FOLDER / file)
            case ["scale", "statefulset/pushrail", replicas]:
                self._scale(int(replicas.removeprefix("--replicas=")))
            case ["rollout", "status", "statefulset/pushrail"]:
                for node in self.nodes:
                    self.wait(node, "readinessProbe")
            case ["wait", "--for=condition=ready", _, pod]:
                if pod != "pod/maintenance":
                    self.wait(pod.removeprefix("pod/"), "readinessProbe")
            case ["exec", pod, "--", *command]:
                return self.pods[pod].execute(command)
            case ["create", "job", name, source]:
                job = self.objects[source.removeprefix("--from=")]["jobTemplate"]["spec"]
                self.pods[name] = self._start(name, job["template"]["spec"])
            case ["wait", "--for=condition=complete", _, job]:
                self.pods[job.removeprefix("job/")].succeeds()
            case ["delete", "pod" | "job", name]:
                self.pods.pop(name).power_off()
            case _:
                raise NotImplementedError(words)
        return ""

    def _apply(self, file: Path) -> None:
        for one in yaml.safe_load_all(file.read_text()):
            name = one["metadata"]["name"]
            self.objects[f"{one['kind'].lower()}/{name}"] = one["spec"]
            if one["kind"] == "Pod":
                self.pods[name] = self._start(name, one["spec"])
            if one["kind"] == "StatefulSet":
                # Restart the pods as if the image had changed.
                for node in reversed(self.nodes):
                    self.stop_node(node)
                    self.start_node(node)
                    self.wait(node, "readinessProbe")
                self._scale(one["spec"]["replicas"])

    def _scale(self, replicas: int) -> None:
        while len(self.nodes) > replicas:
            self.stop_node(self.nodes.pop())
        while len(self.nodes) < replicas:
            self.nodes.append(f"pushrail-{self.stateful_set['ordinals']['start'] + len(self.nodes)}")
            self.start_node(self.nodes[-1])

    def start_node(self, node: str) -> None:
        pod = self.stateful_set["template"]["spec"]
        claims = [claim["metadata"]["name"] for claim in self.stateful_set["volumeClaimTemplates"]]
        volumes = [{"name": name, "persistentVolumeClaim": {"claimName": f"{name}-{node}"}} for name in claims]
        host = f"{node}.{self.stateful_set['serviceName']}"
        self.pods[node] = self._start(host, pod | {"volumes": pod["volumes"] + volumes}, node.rpartition("-")[2])
        self.wait(node, "startupProbe")
        self.wait(node, "livenessProbe")

    def stop_node(self, node: str) -> None:
        self.pods.pop(node).stop(self.stateful_set["template"]["spec"]["terminationGracePeriodSeconds"])

    def _start(self, host: str, pod: Any, index: str = "") -> Container:
        (container,), security = pod["containers"], pod["securityContext"]
        fields = {"metadata.labels['apps.kubernetes.io/pod-index']": index}
        variables = {
            one["name"]: one.get("value") or fields[one["valueFrom"]["fieldRef"]["fieldPath"]]
            for one in container.get("env", [])
        }
        volumes = {volume["name"]: self._volume(volume, security["fsGroup"]) for volume in pod["volumes"]}
        mounts: list[Mount] = [
            (volumes[one["name"]], one["mountPath"], one.get("readOnly", False)) for one in container["volumeMounts"]
        ]
        command = container.get("command", image().entrypoint) + container.get("args", [])
        user = f"{security['runAsUser']}:{security['runAsGroup']}"
        return Container(host, command, user, variables, mounts, container["securityContext"]["readOnlyRootFilesystem"])

    def _volume(self, volume: Any, group: int) -> Path:
        """Returns the directory of a volume. As in Kubernetes, it belongs to root and to the pod's fsGroup."""
        if secret := volume.get("secret"):
            path = self.volumes / secret["secretName"]
            for name, source in self.secrets[secret["secretName"]].items():
                run("install", "-CD", f"--mode={secret['defaultMode']:o}", f"--group={group}", source, path / name)
        else:
            name = uuid.uuid4().hex if "emptyDir" in volume else volume["persistentVolumeClaim"]["claimName"]
            path = self.volumes / name
            run("install", "-d", "--mode=2775", f"--group={group}", path, path / "lost+found")
        return path

    def probe(self, node: str, name: str) -> str:
        (container,) = self.stateful_set["template"]["spec"]["containers"]
        get = container[name]["httpGet"]
        ports = {port["name"]: port["containerPort"] for port in container["ports"]}
        assert get["scheme"] == "HTTPS" and self.pods[node].pid()
        # The kubelet does not verify certificates.
        return https(self.pods[node].address, ports[get["port"]], get["path"], ssl._create_unverified_context())

    def wait(self, node: str, probe: str) -> None:
        eventually(f"{probe} of {node}", lambda: self.probe(node, probe))

    def check_objects(self) -> None:
        """Checks the manifest fields that the `kubectl` emulation relies on and that schema validation misses."""
        labels = self.stateful_set["template"]["metadata"]["labels"]
        names = self.objects["service/" + self.stateful_set["serviceName"]]
        assert names["clusterIP"] == "None" and names["publishNotReadyAddresses"]
        assert names["selector"] == self.objects["service/pushrail"]["selector"] == labels
        assert self.stateful_set["podManagementPolicy"] == "Parallel"
        assert self.stateful_set["selector"] == {"matchLabels": labels}
        assert self.objects["poddisruptionbudget/pushrail"] == {
            "maxUnavailable": 1,
            "selector": {"matchLabels": labels},
        }


def test() -> None:
    page = Page(FOLDER / "README.md")
    with step("kubernetes: schemas"):
        run(CACHE / "python/bin/kubernetes-validate", "--strict", "-k", "1.32", *FOLDER.glob("*.yaml"))
    with step("kubernetes: first start"):
        laptop = Machine("laptop", ["sleep", "infinity"], layers=[image().files])
        laptop.shell("cd /srv\n" + page.block("Keys"))
        old = Kubernetes("kubernetes", laptop.path("/srv"))
        old.paste(page.block("Install"))
        old.check_objects()
        assert "503" in fails(lambda: old.probe("pushrail-1", "readinessProbe"))
        old.paste(page.block("First start"))
        hosts, authority = [pod.name for pod in old.pods.values()], laptop.path("/srv/secrets/ca.crt")
        customer = Customer(lambda args: old.paste(f"exec pushrail-1 -- pushrail {args}"), hosts.copy, authority)
        customer.check_protected(laptop.path("/srv/secrets/first-key").read_text())
    with step("kubernetes: upgrade"), customer.publishing():
        old.paste(page.block("Upgrade"))
    with step("kubernetes: a lost volume"), customer.publishing():
        old.pods["pushrail-3"].power_off()
        (old.volumes / "data-pushrail-3").rename(old.volumes / "lost")
        old.start_node("pushrail-3")
        old.wait("pushrail-3", "readinessProbe")
    with step("kubernetes: backup and restore"):
        customer.leave_one_waiting()
        old.paste(page.block("Backup"))
        for pod in old.pods.values():
            pod.power_off()
        new = Kubernetes("kubernetes-restored", laptop.path("/srv"))
        new.paste(page.block("Install"))
        run("cp", "-a", old.volumes / "backups", new.volumes)
        assert "shop" in new.paste(page.block("Restore"))
        new.paste(page.block("Restore", 1))
        customer.check_nothing_lost()
        new.paste(page.block("Backup"))
    with step("kubernetes: lost majority"):
        # The event survives the loss of nodes 2 and 3: the client calls node 1 first, and a node has applied every
        # event that it acknowledges.
        customer.leave_one_waiting()
        for node in (new.nodes.pop(), new.nodes.pop()):
            new.pods.pop(node).power_off()
            (new.volumes / f"data-{node}").rename(new.volumes / f"lost-{node}")
        new.paste(page.block("Restore").replace("--from /backups/latest", "--from /var/lib/pushrail/data"))
        new.paste(page.block("Restore", 1))
        customer.check_nothing_lost()
    for pod in new.pods.values():
        pod.power_off()
    assert not page.untested, f"blocks without a test: {page.untested}"
