"""Runs the commands of deploy/kubernetes/README.md with the real helm and kubectl, and checks the cluster."""

import os
import re
import signal
import sys
import traceback
from collections.abc import Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path

import control_plane
import machines
from commands import DEPLOY, SCRATCH, eventually, fails, run, step
from control_plane import CORE, call
from customer import Customer
from installation import GUIDE, Installation, install
from kubelet import Kubelet
from options import options
from restores import offsite, recover
from values import check_values

HERE = Path(__file__).parent
BUDGET = "/apis/policy/v1/namespaces/pushrail/poddisruptionbudgets/pushrail"
ROLLOUT_JOB = "/apis/batch/v1/namespaces/pushrail/jobs/pushrail-rollout"


def chart(kubelet: Kubelet) -> None:
    with step("the manifests are generated from the chart"):
        site = Installation(kubelet)
        site.shell(f"./generate && diff -r -x secrets -x values.yaml . {DEPLOY}/kubernetes")
        site.shell("helm lint --strict --kube-version 1.32.0 ../helm/pushrail")
    with step("Argo CD runs the jobs without waiting for ready pods"):
        for job in ("init", "rollout"):
            assert "argocd.argoproj.io/hook: Sync" in (site.folder / f"{job}.yaml").read_text()
    check_values()
    with step("invalid values are rejected"):
        for value, error in {
            "replicas=2": "replicas",
            "replica=5": "replica",
            "maintenance=5": "cannot exceed replicas",
            "storage.size=100GB": "size",
            "image.pullSecrets[0].name=x": "pullSecrets",
            "env[0].name=A,env[0].value=1": "env",
            "backup=null": "backup",
            "ingress.enabled=true": "ingress.host",
            "backup.s3.url=acme-backups": "url",
            "backup.s3.recipients={age1}": "needs backup.s3.url",
            r"podLabels.app\.kubernetes\.io/name=mine": "podLabels cannot set",
            "dnsConfig.options[0].value=2": "dnsConfig",
            "serviceAccount.name=pushrail-rollout": "can evict",
            "serviceAccount.annotations.role=mine": "needs serviceAccount.create",
            "prometheusRule.enabled=true": "needs serviceMonitor.enabled",
        }.items():
            command = f"helm template ../helm/pushrail --set '{value}'"
            assert error in fails(lambda: site.shell(command))  # noqa: B023
    with step("each block of the guide has a test"):
        source = "".join(file.read_text() for file in HERE.glob("*.py"))
        for title, number in re.findall(r'(?:paste|block)\b[(,] ?"([\w -]+)"(?:, (\d))?', source):
            GUIDE.block(title, int(number or 0))
        assert not GUIDE.untested, GUIDE.untested


def scale(kubelet: Kubelet) -> None:
    site, customer = install(kubelet)
    pods = site.pods()
    with step("3 → 5"), customer.publishing():
        site.paste("Scale")
        first = site.members()
        assert len(first) == 5
    with step("replicas cannot be lowered before the members are removed"):
        assert "pushrail-4 is still a member" in fails(lambda: site.shell("configure --set replicas=3"))
    with step("5 → 3"), customer.publishing():
        site.paste("Scale", 1)
        assert site.members() == [1, 2, 3]
    with step("3 → 5 again"), customer.publishing():
        site.paste("Scale")
        second = site.members()
        assert len(second) == 5 and set(first) & set(second) == {1, 2, 3}
        assert site.pods().items() > pods.items(), "scaling must not restart the other pods"
    with step("a restarted pod keeps its ID"):
        site.shell("kubectl -n pushrail delete pod pushrail-4")
        site.wait_for_nodes(5)
        assert int(site.shell("node_id 4")) in second
    with step("lost volumes of pods 3 and 5"), customer.publishing():
        site.paste("Replace a volume")
        site.wait_for_nodes(5)
        assert site.members() == second
        replace = GUIDE.block("Replace a volume").replace("n=3", "n=5") + GUIDE.block("Replace a volume", 1)
        site.shell(f"old=$(node_id 5)\n{replace}")
        site.wait_for_nodes(5)
        assert len(site.members()) == 5 and site.members() != second
    with step("a rollback to three replicas replaces no pod while the cluster has five members"):
        site.shell("configure --set-string podAnnotations.restarted=once")
        majority = {name: uid for name, uid in site.pods().items() if name < "pushrail-4"}
        command = ThreadPoolExecutor(1).submit(site.shell, "helm rollback pushrail 1 -n pushrail")
        wait_until_blocked(site, command, "pushrail-4, which may be a member")
        assert site.pods() == majority
        call("PATCH", ROLLOUT_JOB, {"spec": {"activeDeadlineSeconds": 1}})
        assert "pushrail-rollout" in fails(command.result)


@contextmanager
def rollout(site: Installation, customer: Customer, remaining: int) -> Iterator[None]:
    """Checks that the block replaces all pods, that `remaining` nodes always keep running, and that nothing is lost."""
    before = set(site.pods().values())
    site.kubelet.fewest_nodes = 5
    with customer.publishing():
        yield
    after = set(site.pods().values())
    assert len(after) == len(before) and not after & before
    assert site.kubelet.fewest_nodes == remaining


def wait_until_blocked(site: Installation, command: Future[str], pod: str) -> None:
    """Waits until a new rollout job has waited for the pod several times."""

    def blocked() -> bool:
        assert not command.done(), f"the rollout did not wait: {command.result()}"
        jobs = [job for job in list(site.kubelet.pods.values()) if job.name.startswith("pushrail-rollout")]
        return any(job.is_running() and job.log().count(f"waiting for {pod}") >= 4 for job in jobs)

    eventually("the rollout waits", blocked)


def upgrade(kubelet: Kubelet) -> None:
    site, customer = install(kubelet)
    background = ThreadPoolExecutor(1)
    with step("an upgrade while one machine is down"), rollout(site, customer, remaining=2):
        (site.folder / "values.yaml").write_text("image: {tag: next}")
        others, down = site.pods(), kubelet.pod("pushrail-1")
        del others["pushrail-1"]
        down.fail_machine()
        command = background.submit(site.paste, "Upgrade")
        wait_until_blocked(site, command, "pushrail-1")
        assert site.pods().items() >= others.items()
        eventually("a publish", customer.publish)
        down.is_frozen = False
        command.result()
        assert all(pod.definition["image"].endswith(":next") for pod in kubelet.nodes())
        site.paste("Upgrade", 1)
    with step("a running node that is not ready blocks evictions, and is replaced first"):
        # To Kubernetes, a drained node looks the same as a withdrawn one.
        site.shell("pod=2 admin node drain 2")
        site.wait_for_nodes(2)
        site.shell("getent hosts pushrail-2.pushrail-nodes")
        eviction = {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": "pushrail-1"}}
        eventually("the budget", lambda: call("GET", BUDGET)["status"]["currentHealthy"] == 2)
        assert "disruption budget" in fails(lambda: call("POST", f"{CORE}/pods/pushrail-1/eviction", eviction))
        with rollout(site, customer, remaining=2):
            site.shell("configure --set-string podAnnotations.restarted=once")
        assert kubelet.nodes()[0].name == "pushrail-2"
    with step("a broken configuration stops at one pod, and is rolled back"), customer.publishing():
        others = site.pods()
        del others["pushrail-3"]
        broken = "configure --set env[0].name=PUSHRAIL_LOG__FORMAT,env[0].value=wrong"
        command = background.submit(site.shell, broken)
        eventually("the node rejects the value", lambda: "log.format" in kubelet.pod("pushrail-3").log())
        wait_until_blocked(site, command, "pushrail-3")
        call("PATCH", ROLLOUT_JOB, {"spec": {"activeDeadlineSeconds": 1}})
        assert "pushrail-rollout" in fails(command.result)
        site.shell("helm rollback pushrail -n pushrail")
        site.wait_for_nodes(3)
        assert site.pods().items() > others.items()


def install_released(kubelet: Kubelet, replicas: int) -> tuple[Installation, Customer]:
    """Installs the manifests of version 0.2.0, in which a node's ID is always its pod's number."""
    site = Installation(kubelet, replicas=replicas)
    site.store_keys()
    site.shell(f"sed 's/replicas: 3/replicas: {replicas}/' {HERE}/released/pushrail.yaml | kubectl apply -f -")
    site.shell(f"kubectl apply -f {HERE}/released/backup.yaml")
    hosts = {n: f"pushrail-{n}.pushrail-nodes" for n in range(1, replicas + 1)}
    members = " ".join(f"--member {n}={host}:7401,{host}:7400,{host}:7402" for n, host in hosts.items())
    site.wait_for_start(replicas)
    eventually("init", lambda: site.shell(f"kubectl -n pushrail exec pushrail-1 -- pushrail cluster init {members}"))
    site.wait_for_nodes(replicas)
    return site, site.customer("first-key")


def adopt(kubelet: Kubelet) -> None:
    with step("Helm takes over five nodes of version 0.2.0, which keep their IDs"):
        site, customer = install_released(kubelet, 5)
        with rollout(site, customer, remaining=4):
            site.paste("Move to Helm")
        assert site.members("first-key") == [1, 2, 3, 4, 5] and site.shell("node_id 5") == "5\n"
        site.paste("Backup")
        site.shell("key=secrets/first-key admin cluster raise-format")
        site.paste("Replace the bootstrap key")
        site.paste("Backup")


def plain(kubelet: Kubelet) -> None:
    with step("the plain manifests upgrade those of version 0.2.0"):
        site, customer = install_released(kubelet, 3)
        with rollout(site, customer, remaining=2):
            site.paste("Plain manifests", 1)
        site.shell("kubectl -n pushrail exec pushrail-1 -- pushrail cluster raise-format")
        site.paste("Backup")
    with step("the plain manifests form a cluster"):
        site = Installation(kubelet)
        site.store_keys()
        site.paste("Plain manifests")
        assert site.members("first-key") == [1, 2, 3]
        site.shell("kubectl create --dry-run=server -f maintenance.yaml")


# A full run has two lanes, which take about the same time and run every other scenario.
SCENARIOS = {one.__name__: one for one in (chart, options, scale, recover, upgrade, offsite, adopt, plain)}


def main() -> None:
    names = sys.argv[1:] or list(SCENARIOS)[int(os.environ["KUBERNETES_LANE"]) :: 2]
    if not set(names) <= set(SCENARIOS):
        sys.exit(f"usage: tests/kubernetes/run [{'|'.join(SCENARIOS)} …]")
    # This process is PID 1 of its namespace, so its exit also ends every process that the tests started.
    signal.signal(signal.SIGINT, lambda *_: os._exit(130))
    machines.set_up()
    (SCRATCH / "pushrail").symlink_to(os.environ["PUSHRAIL"])
    os.environ |= {"PATH": f"{HERE}:{SCRATCH}:{control_plane.TOOLS}:{os.environ['PATH']}", "HOME": str(SCRATCH)}
    control_plane.start()
    kubelet, passed = Kubelet(), True
    for name in names:
        kubelet.ipv6 = False
        try:
            SCENARIOS[name](kubelet)
        except Exception:
            passed = False
            traceback.print_exc()
            print(run("kubectl", "-n", "pushrail", "get", "pods,jobs,pvc"))
            for pod in list(kubelet.pods.values())[-6:]:
                print(f"--- {pod.name}\n{pod.log()[-1000:]}")
                pod.is_frozen = False
    os._exit(0 if passed else 1)


main()
