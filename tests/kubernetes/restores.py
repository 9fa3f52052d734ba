"""The scenarios in which volumes are lost, and the cluster is restored."""

import os
import re
import ssl
import subprocess

import control_plane
from commands import SCRATCH, eventually, fails, run, step
from control_plane import CORE, call, items
from customer import https
from installation import GUIDE, Installation, install
from kubelet import Kubelet
from machines import GATEWAY

# The guide's location for backups.
URL = "s3://acme-backups/pushrail"


def recover(kubelet: Kubelet) -> None:
    site, customer = install(kubelet)
    with step("a reinstall keeps the cluster"):
        cluster = site.status()["cluster"]
        reinstall(site)
        site.wait_for_nodes(3)
        assert site.status()["cluster"] == cluster
    with step("a backup has a deadline, and gets neither the key ring nor the TLS key"):
        customer.leave_one_waiting()
        site.paste("Backup")
        files = SCRATCH / "pods" / kubelet.pod("backup-now").uid / "secrets"
        assert {file.name for file in files.iterdir()} == {"ca.crt", "api-key"}
        assert "exit code 4" in fails(lambda: site.shell("key=secrets/backup-key admin tenants list"))
        schedule = call("GET", "/apis/batch/v1/namespaces/pushrail/cronjobs/backup")["spec"]
        assert schedule["jobTemplate"]["spec"]["activeDeadlineSeconds"] == 3 * 3600
    with step("empty disks form no cluster, even after a reinstall, or an upgrade with the bootstrap key"):
        lose_volumes(site, 1, 2, 3)
        check_no_cluster(site)
        reinstall(site)
        site.shell("store first-key && configure")
        check_no_cluster(site)
    with step("a restore from the backup on the volume"):
        restore(site, GUIDE.block("Restore", 3))
        customer.check_nothing_lost()
        site.paste("Backup")
    with step("a restore from pod 2 after the loss of the majority"):
        customer.hosts = lambda: ["pushrail-2.pushrail-nodes"]
        event = customer.leave_one_waiting()
        # A follower can acknowledge an event before its own copy has it.
        eventually("pod 2 has the event", lambda: customer.call(f"events/{event}"))
        lose_volumes(site, 1, 3)
        restore(site, GUIDE.block("Restore", 4), pod=2)
        customer.check_nothing_lost()


def offsite(kubelet: Kubelet) -> None:
    site, customer = install(kubelet)
    # MinIO treats each directory as a bucket.
    bucket = SCRATCH / "minio/acme-backups"
    bucket.mkdir(parents=True)
    login = {"MINIO_ROOT_USER": "backups", "MINIO_ROOT_PASSWORD": "secret-of-backups"}
    command = [str(control_plane.TOOLS / "minio"), "server", "--address", f"{GATEWAY}:8900", str(bucket.parent)]
    quiet = {"MINIO_BROWSER": "off", "MINIO_UPDATE": "off"}
    minio = subprocess.Popen(command, env=os.environ | login | quiet, stderr=subprocess.DEVNULL)
    with step("encrypted backups go to MinIO, which keeps the configured number"):
        eventually("MinIO", lambda: run("curl", "-fsS", "-w", "up", f"http://{GATEWAY}:8900/minio/health/cluster"))
        (site.folder / "secrets/s3.env").write_text(
            f"AWS_ENDPOINT_URL=http://{GATEWAY}:8900\nAWS_ALLOW_HTTP=true\nAWS_REGION=us-east-1\n"
            "AWS_ACCESS_KEY_ID={MINIO_ROOT_USER}\nAWS_SECRET_ACCESS_KEY={MINIO_ROOT_PASSWORD}\n".format(**login)
        )
        site.shell(GUIDE.block("Back up to S3").replace("keep: 24", "keep: 2"))
        for _ in range(3):
            customer.leave_one_waiting()
            site.paste("Backup")
        listed = site.shell(f"env $(cat secrets/s3.env) pushrail cluster restore --from {URL} --list")
        assert set(re.findall(r"(\d+)-\d{8}T", listed)) == {"2", "3"}, listed
    with step("a restore from MinIO after the namespace is deleted"):
        site.delete_namespace()
        site.store_keys()
        site.shell("kubectl -n pushrail create secret generic pushrail-s3 --from-env-file=secrets/s3.env")
        site.shell("kubectl -n pushrail create secret generic pushrail-backup --from-file=api-key=secrets/backup-key")
        site.paste("Restore")
        unencrypted = GUIDE.block("Restore", 1) + f"restore --from {URL}"
        assert "--identity-file" in fails(lambda: site.shell(unencrypted))
        restore(site, GUIDE.block("Restore", 2))
        customer.check_nothing_lost()
    with step("a backup without the scratch volume"):
        site.shell("configure --set backup.s3.scratchVolume.enabled=false")
        site.paste("Backup")
    minio.kill()


def restore(site: Installation, source: str, pod: int = 1) -> None:
    stop = GUIDE.block("Restore", 1).replace("pod=1", f"pod={pod}")
    site.shell(stop + source + GUIDE.block("Restore", 5) + GUIDE.block("Restore", 6))
    site.wait_for_nodes(3)
    assert site.members() == [1, 2, 3]


def lose_volumes(site: Installation, *numbers: int) -> None:
    """Destroys the volumes at the same moment. Otherwise, a node that is still running would refill the new ones."""
    pods = [site.kubelet.pod(f"pushrail-{n}") for n in numbers]
    for pod in pods:
        pod.fail_machine()
    site.shell("kubectl -n pushrail delete --wait=false " + " ".join(f"pvc/data-{p.name} pod/{p.name}" for p in pods))
    for pod in pods:
        eventually("the deletion", lambda: pod.is_deleted)  # noqa: B023
        pod.is_frozen = False
    site.wait_for_start(3)


def reinstall(site: Installation) -> None:
    site.shell("helm uninstall pushrail -n pushrail")
    eventually("no pods", lambda: not items(f"{CORE}/pods?labelSelector=app.kubernetes.io/name%3Dpushrail"))
    site.paste("Install")


def check_no_cluster(site: Installation) -> None:
    site.wait_for_start(3)
    trust = ssl.create_default_context(cafile=site.folder / "secrets/ca.crt")
    for pod in site.kubelet.nodes():
        host = f"{pod.name}.pushrail-nodes"
        eventually(host, lambda: https(host, 7402, "/healthz", trust))  # noqa: B023
        assert "not in a cluster" in fails(lambda: https(host, 7402, "/readyz", trust))  # noqa: B023
