"""Backs up a cluster to MinIO, and restores it with the runbook after all three machines are lost."""

import base64
import json
import math
import os
import re
import shlex
import shutil
import signal
import subprocess
from collections.abc import Callable
from pathlib import Path
from typing import Any

from commands import DEPLOY, PATIENCE, SCRATCH, eventually, fails, run, step
from machines import GATEWAY
from runbook import FOLDER, S3, Runbook, quick_start
from store import BUCKET, PLAIN_URL, ROOT_USER, SECRET, TLS_URL, Metadata, Proxy, Store

HOME = SCRATCH / "backups"
PART_BYTES = 8 * 2**20
LONG_AGO = "2020-01-01T00:00:00Z"
(POLICY,) = re.findall(r"```json\n(.*?)```", (DEPLOY.parent / "node/docs/backup.md").read_text(), re.S)
# The prefix of the incremental backups. The documented policy covers it.
DAILY = "pushrail/daily"
INCREMENTAL = f"backup --to s3://{BUCKET}/{DAILY} --incremental"
RELEASE_0_2_0 = "9385504"


class Site:
    """A cluster and a store. Commands run outside the simulated machines, where the test can kill them."""

    def __init__(self) -> None:
        (HOME / "tmp").mkdir(parents=True)
        self.store, self.metadata, self.book = Store(), Metadata(), Runbook("backups.test")
        self.book.package("pushrail.deb", 1)
        quick_start(self.book)
        self.folder = self.book.admin.path(FOLDER)
        self.book.pushrail(f"certs --out certs --node 99={GATEWAY}")
        self.proxy = Proxy(self.folder / "certs/node-99.crt", self.folder / "certs/node-99.key")
        self.identity = self.folder / "backup-identity"
        run("age-keygen", "-o", self.identity)
        self.recipient = run("age-keygen", "-y", self.identity).strip()
        self.environment = {
            "TMPDIR": str(HOME / "tmp"),
            "PUSHRAIL_SERVER": f"https://{self.book.hosts()[0]}:7400",
            "PUSHRAIL_CA_FILE": str(self.folder / "certs/ca.crt"),
            "PUSHRAIL_API_KEY_FILE": str(self.folder / "backup.key"),
            "AWS_ENDPOINT_URL": TLS_URL,
            "AWS_CA_BUNDLE": str(self.folder / "certs/ca.crt"),
            "AWS_ACCESS_KEY_ID": ROOT_USER,
            "AWS_SECRET_ACCESS_KEY": SECRET,
            "AWS_METADATA_ENDPOINT": Metadata.url,
        }

    def start(self, args: str, **variables: str) -> subprocess.Popen[str]:
        command = [variables.pop("program", os.environ["PUSHRAIL"]), "cluster", *shlex.split(args), "-o", "json"]
        pipe = subprocess.PIPE
        return subprocess.Popen(
            command, env=self.environment | variables, cwd=HOME, stdout=pipe, stderr=pipe, text=True
        )

    def succeeds(self, args: str, **variables: str) -> Any:
        return json.loads(finish(self.start(args, **variables), 0)[0])

    def exits(self, code: int, words: str, args: str, **variables: str) -> None:
        error = finish(self.start(args, **variables), code)[1]
        assert words in error and SECRET not in error and "AGE-SECRET-KEY" not in error, error

    def generations(self, prefix: str) -> dict[str, bool]:
        """Returns whether each generation is complete, newest first."""
        listed = self.succeeds(f"restore --from s3://{BUCKET}/{prefix} --list")["generations"]
        return {one["generation"]: one["complete"] for one in listed}

    def restore_line(self, prefix: str) -> str:
        shutil.rmtree(HOME / "data", ignore_errors=True)
        keys = self.folder / "credential-keys"
        return f"restore --from s3://{BUCKET}/{prefix} --data-dir data --member 1=a:1,a:2,a:3 --keys-file {keys}"


def finish(process: subprocess.Popen[str], code: int) -> tuple[str, str]:
    output, error = process.communicate(timeout=PATIENCE)
    assert process.returncode == code, f"{process.args!r}: exit code {process.returncode}\n{error}"
    return output, error


def backup_line(prefix: str) -> str:
    return f"backup --to s3://{BUCKET}/{prefix}"


def wrong_settings(site: Site) -> None:
    line = backup_line("errors")
    site.exits(3, "create the bucket", "backup --to s3://missing/x")
    site.exits(4, "check AWS_ACCESS_KEY_ID", line, AWS_ACCESS_KEY_ID="unknown")
    site.exits(4, "check AWS_SECRET_ACCESS_KEY", line, AWS_SECRET_ACCESS_KEY="wrong")
    site.exits(2, "AWS_ACCESS_KEY_ID contains", line, AWS_ACCESS_KEY_ID="two\nlines")
    site.exits(2, "AWS_ALLOW_HTTP=true", line, AWS_ENDPOINT_URL=PLAIN_URL)
    site.exits(2, "without a user name", line, AWS_ENDPOINT_URL=f"https://root:{SECRET}@{GATEWAY}")
    site.exits(2, "contains no recipient", f"{line} --recipients-file /dev/null")
    site.exits(2, "this is a secret key", f"{line} --recipients-file {site.identity}")
    site.exits(2, "must have the form", f"backup --to s3:/{BUCKET}/x")
    site.exits(2, "--to is a directory", f"backup --to here --recipient {site.recipient}")
    site.exits(2, "applies only to s3", "backup --to here --incremental")
    site.exits(3, "no complete backup", site.restore_line("errors"))

    keyless = {"AWS_ACCESS_KEY_ID": "", "AWS_SECRET_ACCESS_KEY": ""}
    site.exits(2, "no credentials", line, **keyless)
    assert site.metadata.requests == 0
    plain = {"AWS_ENDPOINT_URL": PLAIN_URL, "AWS_ALLOW_HTTP": "true", "AWS_CA_BUNDLE": ""}
    site.succeeds(line, AWS_EC2_METADATA_DISABLED="false", **keyless, **plain)
    assert site.metadata.requests > 0


def retention(site: Site) -> None:
    line = backup_line("kept")
    first = site.succeeds(line)
    foreign = [
        "kept/notes.txt",
        "kept/generations/1-20200101T000000Z-00000000-00000000/backup.json",
        f"kept/generations/{first['generation']}/files/notes.txt",
    ]
    for key in foreign:
        site.store.put(key, b"{}", LONG_AGO)
    site.book.customer.publish()
    site.succeeds(line)
    assert first["generation"] in site.generations("kept")
    second, third = (site.succeeds(f"{line} --keep 2") for _ in range(2))

    assert list(site.generations("kept"))[:-1] == [third["generation"], second["generation"]]
    site.exits(5, "more than one cluster", site.restore_line("kept"))
    restored = site.succeeds(f"{site.restore_line('kept')} --generation {second['generation']}")
    assert restored["index"] == second["index"] > first["index"]

    for process in [site.start(f"{line} --keep 1") for _ in range(2)]:
        finish(process, 0)
    newest, *others = site.generations("kept")
    assert third["generation"] not in (newest, *others)
    site.succeeds(f"{site.restore_line('kept')} --generation {newest}")
    assert set(foreign) <= set(site.store.objects("kept"))


def damage(site: Site) -> None:
    folder = "damaged/generations/" + site.succeeds(backup_line("damaged"))["generation"]
    objects = site.store.objects(folder)
    largest = max((key for key in objects if "/files/" in key), key=lambda key: objects[key]["size"])
    manifest = f"{folder}/backup.json"
    changes: list[tuple[str, Callable[[bytes], bytes], str]] = [
        (largest, lambda content: content[:-1], "is damaged"),
        (largest, lambda content: bytes([content[0] ^ 1]) + content[1:], "is damaged"),
        (largest, lambda content: content + bytes(2**16), "at most"),
        (manifest, lambda content: content.replace(b'"CURRENT"', b'"../../../x"'), "not a plain file name"),
        (manifest, lambda content: content.replace(b'"CURRENT"', b'"OTHER"'), "is missing"),
        (manifest, lambda content: content.replace(b'"digest": "', b'"digest": "0'), "digest"),
    ]
    for key, change, words in changes:
        original = site.store.get(key)
        site.store.put(key, change(original))
        site.exits(1, words, site.restore_line("damaged"))
        assert not list(HOME.glob("data/**/*.sst"))
        site.store.put(key, original)
    site.exits(2, "is not encrypted", f"{site.restore_line('damaged')} --identity-file {site.identity}")

    # The manifest of 150,000 files is this large.
    site.store.put(manifest, site.store.get(manifest) + b" " * (17 * 2**20))
    site.succeeds(site.restore_line("damaged"))


def interruption(site: Site) -> None:
    line = f"{backup_line('killed')} --keep 1"
    good = site.succeeds(line)
    # These events end up in one file, which is larger than a part even after compression.
    for _ in range(64):
        site.book.customer.call("events?type=large", json.dumps(base64.b85encode(os.urandom(160_000)).decode()))
    # A terminated backup deletes its temporary copy, and a killed one cannot.
    for stop, code, copies in ((signal.SIGTERM, 1, 0), (signal.SIGKILL, -9, 1)):
        site.proxy.bytes_left = PART_BYTES
        process = site.start(line)
        eventually("the upload stalls", lambda: site.proxy.bytes_left < 0 and any(HOME.glob("tmp/*/copy")))
        process.send_signal(stop)
        finish(process, code)
        assert len(list((HOME / "tmp").iterdir())) == copies
    site.proxy.bytes_left = math.inf

    assert [name for name, is_complete in site.generations("killed").items() if is_complete] == [good["generation"]]
    assert site.succeeds(site.restore_line("killed"))["index"] == good["index"]

    # The files are uploaded in no fixed order, so the killed backup may have left none. Add two known leftovers.
    old, recent = (f"2-20200101T000000Z-{good['cluster'][:8]}-0000000{n}" for n in (1, 2))
    site.store.put(f"killed/generations/{old}/files/CURRENT.{'0' * 32}", b"x", LONG_AGO)
    site.store.put(f"killed/generations/{recent}/files/CURRENT.{'0' * 32}", b"x")
    new = site.succeeds(line)
    left = site.generations("killed")
    assert left[new["generation"]] and not left[recent] and not {old, good["generation"]} & set(left), left
    assert not list((HOME / "tmp").iterdir())


def timer(site: Site) -> str:
    """Sets up the timer with the documented policy, and returns the generation that it has uploaded."""
    book, server = site.book, site.book.servers[2]
    site.store.add_user("writer", POLICY)
    example = book.admin.path("/usr/share/pushrail/config/backup.env").read_text()
    settings = f"""{example}
BACKUP_TO=s3://{BUCKET}/pushrail
BACKUP_OPTIONS="--keep 1 --recipient {site.recipient}"
AWS_ENDPOINT_URL={TLS_URL}
AWS_CA_BUNDLE=/etc/ssl/store.crt
AWS_SECRET_ACCESS_KEY={SECRET}
"""
    for machine in (book.admin, server):
        machine.path("/etc/ssl/store.crt").write_text((site.folder / "certs/ca.crt").read_text())
    assert "UnitFileState=disabled" in server.shell("systemctl show pushrail-backup.timer")
    (site.folder / "backup.env").write_text(settings)
    assert "no credentials" in fails(lambda: book.paste(S3, 0, "2"))
    (site.folder / "backup.env").write_text(f"{settings}AWS_ACCESS_KEY_ID=writer\n")
    book.paste(S3, 0, "2")
    (first,) = site.generations("pushrail")

    book.customer.leave_one_waiting()
    server.shell("""cd /etc/systemd/system; mkdir pushrail-backup.timer.d
        printf '[Timer]\\nOnCalendar=\\nOnActiveSec=1ms\\nAccuracySec=1ms\\n' >pushrail-backup.timer.d/now.conf
        systemctl stop pushrail-backup.timer; systemctl daemon-reload; systemctl start pushrail-backup.timer""")
    eventually("the timer replaces the generation", lambda: first not in site.generations("pushrail"))
    (second,) = site.generations("pushrail")
    site.exits(
        4, "s3:GetObject", f"{site.restore_line('pushrail')} --identity {site.identity}", AWS_ACCESS_KEY_ID="writer"
    )
    (site.folder / "backup.env").write_text(f"{settings}AWS_ACCESS_KEY_ID={ROOT_USER}\n")
    return second


def encryption(site: Site, generation: str) -> None:
    folder = f"pushrail/generations/{generation}"
    objects = site.store.objects(folder)
    largest = max(objects, key=lambda key: objects[key]["size"])
    assert objects[largest]["etag"].endswith("-2"), f"not uploaded in two parts: {objects[largest]}"
    site.store.mc("mirror", "--quiet", f"store/{BUCKET}/{folder}", HOME / "copy")
    for key in objects:
        file = HOME / "copy" / key.removeprefix(f"{folder}/")
        run("sh", "-c", 'age --decrypt --identity "$1" "$2" >"$3"', "sh", site.identity, file, file.with_suffix(""))
    run(os.environ["PUSHRAIL"], "doctor", "--data-dir", HOME / "copy")

    site.exits(5, "is encrypted; set --recipient", backup_line("pushrail"))
    run("age-keygen", "-o", HOME / "other")
    site.exits(2, "set --identity-file", site.restore_line("pushrail"))
    site.exits(4, "not encrypted for any identity", f"{site.restore_line('pushrail')} --identity-file other")
    original = site.store.get(largest)
    site.store.put(largest, original[:-1])
    site.exits(1, "is damaged", f"{site.restore_line('pushrail')} --identity-file {site.identity}")
    site.store.put(largest, original)


def restore(site: Site, generation: str) -> None:
    book = site.book
    for number in (1, 2, 3):
        book.servers.pop(number).power_off()

    assert generation in book.paste(S3, 1, f"{generation}\n{book.new_hosts(4, 5, 6)}")
    book.folder += "/restored"
    assert "shop" in book.paste("Complete a restored cluster")
    book.paste("Complete a restored cluster", 1, "yes")

    book.check_members(4, 5, 6)
    book.customer.check_nothing_lost()


def back_up_incrementally(site: Site, flags: str = "", **variables: str) -> Any:
    """Uses only the documented permissions, and has no directory for a local copy."""
    return site.succeeds(f"{INCREMENTAL} {flags}", AWS_ACCESS_KEY_ID="writer", TMPDIR="/missing", **variables)


def add_restricted_writer(site: Site, name: str, action: str, keys: str) -> None:
    """Adds a user whose backups fail at a chosen step."""
    policy = json.loads(POLICY)
    policy["Statement"].append({"Effect": "Deny", "Action": [action], "Resource": [f"arn:aws:s3:::{BUCKET}/{keys}"]})
    site.store.add_user(name, json.dumps(policy))


def shared_objects(site: Site) -> dict[str, Any]:
    return site.store.objects(f"{DAILY}/incremental/objects")


def objects_by_file(site: Site, backup: Any) -> dict[str, str]:
    manifest = json.loads(site.store.get(f"{DAILY}/incremental/manifests/{backup['generation']}/backup.json"))
    return {file["name"]: f"{DAILY}/incremental/{file['object']}" for file in manifest["files"]}


def check_restores(site: Site, backup: Any, flags: str = "") -> None:
    restored = site.succeeds(f"{site.restore_line(DAILY)} --generation {backup['generation']} {flags}")
    assert all(restored[key] == backup[key] for key in ("index", "time", "credential_keys")), (restored, backup)


def incremental_reuse(site: Site) -> None:
    servers = [f"https://{host}:7400" for host in site.book.hosts()]
    site.environment["PUSHRAIL_SERVER"] = servers[1]
    first = back_up_incrementally(site)
    site.book.customer.publish()
    site.book.servers[5].shell("systemctl restart pushrail")
    eventually("the node serves again", lambda: site.book.pushrail(f"tenants list --server {servers[1]}"))

    site.proxy.bytes_left = 2**40
    second = back_up_incrementally(site, PUSHRAIL_SERVER=",".join(servers))
    assert second["node"] == first["node"] == 2 and second["index"] > first["index"]
    assert 2**40 - site.proxy.bytes_left < second["fetched_bytes"] + 2**20
    # The node may have compacted some files meanwhile.
    before, after = objects_by_file(site, first), objects_by_file(site, second)
    unchanged = [name for name in before if name in after and name.endswith((".sst", ".blob"))]
    assert unchanged and all(before[name] == after[name] for name in unchanged), (before, after)

    third = back_up_incrementally(site, "--keep 2")
    assert list(site.generations(DAILY)) == [third["generation"], second["generation"]]
    assert set(shared_objects(site)) == {*after.values(), *objects_by_file(site, third).values()}
    check_restores(site, second)

    key = after[unchanged[0]]
    original = site.store.get(key)
    for damaged in (bytes([original[0] ^ 1]) + original[1:], original[:-1]):
        site.store.put(key, damaged)
        for words in (f"{key} is damaged", "delete it from the bucket"):
            site.exits(1, words, f"{site.restore_line(DAILY)} --generation {second['generation']}")
    repaired = back_up_incrementally(site)
    site.store.mc("rm", f"store/{BUCKET}/{key}")
    listed = site.generations(DAILY)
    assert listed[repaired["generation"]] and not listed[second["generation"]], listed
    check_restores(site, repaired)

    # Another node has files with the same names. Nothing of the previous node is reused, and nothing of it remains.
    output, warning = finish(site.start(f"{INCREMENTAL} --keep 1", PUSHRAIL_SERVER=servers[0]), 0)
    other = json.loads(output)
    assert "node 2 served the previous backup" in warning and other["fetched_bytes"] == other["bytes"]
    assert set(shared_objects(site)) == set(objects_by_file(site, other).values())
    site.environment["PUSHRAIL_SERVER"] = servers[0]


def incremental_interruption(site: Site) -> None:
    add_restricted_writer(site, "no-pruning", "s3:DeleteObject", "*/objects/*")
    site.exits(7, "delete unused objects", f"{INCREMENTAL} --keep 1", AWS_ACCESS_KEY_ID="no-pruning")
    site.succeeds(site.restore_line(DAILY))
    needed = set(objects_by_file(site, back_up_incrementally(site, "--keep 1")).values())
    assert set(shared_objects(site)) == needed

    # A backup that lacks only its manifest could still be running, so its objects survive the generation that
    # uploaded them. The next backup reuses them.
    add_restricted_writer(site, "no-manifest", "s3:PutObject", "*/backup.json")
    site.exits(4, "backup.json", INCREMENTAL, AWS_ACCESS_KEY_ID="no-manifest")
    site.succeeds(f"{backup_line(DAILY)} --keep 1")
    assert list(site.generations(DAILY).values()) == [True, False]
    resumed = back_up_incrementally(site)
    assert set(objects_by_file(site, resumed).values()) & needed

    for process in [site.start(f"{INCREMENTAL} --keep 1") for _ in range(2)]:
        finish(process, 0)
    site.succeeds(site.restore_line(DAILY))


def incremental_encryption(site: Site) -> None:
    run("age-keygen", "-o", HOME / "second")
    recipients = [f"--recipient {key}" for key in (site.recipient, run("age-keygen", "-y", HOME / "second").strip())]
    for flags in (recipients[0], " ".join(recipients)):
        backup = back_up_incrementally(site, flags)
        assert backup["fetched_bytes"] == backup["bytes"], "new recipients require new objects"

    backup = back_up_incrementally(site, " ".join(["--keep 1", *reversed(recipients)]))

    assert backup["fetched_bytes"] < backup["bytes"]
    check_restores(site, backup, "--identity-file second")
    site.exits(5, "is encrypted; set --recipient", INCREMENTAL)


def rollback(site: Site) -> None:
    """Version 0.2.0 backs up its own cluster to a prefix that has incremental generations."""
    old = HOME / "pushrail-0.2.0"
    run("zstd", "-qd", Path(os.environ["TESTS_RELEASED"]) / RELEASE_0_2_0 / "pushrail.x86_64.zst", "-o", old)
    old.chmod(0o755)
    earlier = site.generations(DAILY)
    with subprocess.Popen([old, "sandbox", "-o", "json", "--log-level", "off"], stdout=subprocess.PIPE) as sandbox:
        try:
            assert sandbox.stdout
            site.environment["PUSHRAIL_SERVER"] = json.loads(sandbox.stdout.readline())["servers"][0]
            del site.environment["PUSHRAIL_CA_FILE"], site.environment["PUSHRAIL_API_KEY_FILE"]
            flags = f"--keep 1 --recipient {site.recipient}"
            site.exits(5, "does not support incremental backups", f"{INCREMENTAL} {flags}")
            backup = site.succeeds(f"{backup_line(DAILY)} {flags}", program=str(old))
        finally:
            sandbox.terminate()

    assert list(site.generations(DAILY)) == [backup["generation"], *earlier]
    check_restores(site, backup, f"--identity-file {site.identity} --without-keys")


def test() -> None:
    with step("backups: first start"):
        site = Site()
    for case in (wrong_settings, retention, damage, interruption):
        with step("backups: " + case.__name__.replace("_", " ")):
            case(site)
    with step("backups: timer"):
        generation = timer(site)
    with step("backups: encryption"):
        encryption(site, generation)
    with step("backups: restore after all machines are lost"):
        restore(site, generation)
    for case in (incremental_reuse, incremental_interruption, incremental_encryption):
        with step("backups: " + case.__name__.replace("_", " ")):
            case(site)
    if os.environ.get("TESTS_RELEASED"):
        with step("backups: rollback"):
            rollback(site)
    for server in (site.book.admin, *site.book.servers.values()):
        server.power_off()
    site.store.process.kill()
    untested = {block for block in site.book.page.untested if block[0] == S3}
    assert not untested, f"blocks without a test: {untested}"
