"""Runs the commands of deploy/docker/README.md. A substitute for Compose starts real nodes from compose.yaml."""

import shlex
import shutil
import uuid

import yaml

from commands import CACHE, DEPLOY, SCRATCH, Page, eventually, fails, run, step
from containers import Container, image, lines
from customer import Customer
from machines import Mount

FILE = DEPLOY / "docker/compose.yaml"
NODES = ["node-1", "node-2", "node-3"]


class Compose:
    """Emulates a Compose project: a copy of deploy/docker, with its volumes and containers."""

    def __init__(self, name: str) -> None:
        self.folder = SCRATCH / name
        shutil.copytree(FILE.parent, self.folder, ignore=shutil.ignore_patterns("secrets", "backups"))
        self.services = yaml.safe_load(FILE.read_text())["services"]
        self.running: dict[str, Container] = {}

    def paste(self, block: str) -> str:
        return "".join(self._command(shlex.split(line)) for line in lines(block))

    def _command(self, words: list[str]) -> str:
        match words[1:]:
            case ["build", "--file", "Dockerfile", "--tag", tag, "../.."]:
                assert {service["image"] for service in self.services.values()} == {tag}
            case ["compose", "up", *args]:
                self._up([arg for arg in args if arg[0] != "-"] or NODES, args)
            case ["compose", "exec", "-T", name, *command] | ["compose", "exec", name, *command]:
                return self.running[name].execute(command)
            case ["compose", "run", "--rm", name, *command]:
                self._dependencies([name])
                self._start(name, command).succeeds()
            case _:
                raise NotImplementedError(words)
        return ""

    def _up(self, names: list[str], flags: list[str]) -> None:
        if "--no-deps" not in flags:
            self._dependencies(names)
        for name in names:
            if "--force-recreate" in flags:
                self.running.pop(name).stop(int(self.services[name]["stop_grace_period"].removesuffix("s")))
            if name not in self.running:
                self.running[name] = self._start(name, image().command)
                self.running[name].wait_for_port(7402)
        if "--wait" in flags:
            eventually(f"{names} are healthy", lambda: [self.health(name) for name in names])

    def health(self, name: str) -> str:
        return self.running[name].execute(self.services[name]["healthcheck"]["test"][1:])

    def _dependencies(self, names: list[str]) -> None:
        for dependency in {one for name in names for one in self.services[name]["depends_on"]}:
            self._start(dependency, []).succeeds()

    def _start(self, name: str, args: list[str]) -> Container:
        service = self.services[name]
        mounts = [self._mount(*volume.split(":")) for volume in service["volumes"]]
        for target in service.get("tmpfs", []):
            empty = self.folder / uuid.uuid4().hex
            run("mkdir", "--mode=1777", empty)
            mounts.append((empty, target, False))
        return Container(
            name,
            service.get("entrypoint", image().entrypoint) + service.get("command", args),
            service.get("user", image().user),
            service.get("environment", {}),
            mounts,
            service.get("read_only", False),
        )

    def _mount(self, source: str, target: str, mode: str = "rw") -> Mount:
        path = self.folder / source
        if not path.exists() and source.startswith("./"):
            path.mkdir(parents=True)
        elif not path.exists():
            # A new volume begins as a copy of the image's directory.
            run("cp", "-a", f"{image().files}{target}", path)
        return path, target, mode == "ro"


def test() -> None:
    page, old = Page(FILE.with_name("README.md")), Compose("compose")
    with step("compose: schema"):
        run(CACHE / "python/bin/check-jsonschema", "--builtin-schema", "vendor.compose-spec", FILE)
    with step("compose: first start"):
        old.paste(page.block("First start"))
        authority = old.folder / "secrets/ca.crt"
        customer = Customer(
            lambda args: old.paste(f"docker compose exec node-1 pushrail {args}"), NODES.copy, authority
        )
        customer.check_protected((old.folder / "secrets/authority/first-key").read_text())
    with step("compose: upgrade"), customer.publishing():
        old.paste(page.block("Upgrade"))
    with step("compose: backup and restore"):
        customer.leave_one_waiting()
        old.paste(page.block("Backup"))
        for container in old.running.values():
            container.power_off()
        new = Compose("compose-restored")
        for kept in ("secrets/authority", "backups"):
            shutil.copytree(old.folder / kept, new.folder / kept)
        assert "shop" in new.paste(page.block("Restore"))
        assert "API_KEY_INVALID" in fails(customer.publish)
        new.paste(page.block("Restore", 1))
        customer.check_nothing_lost()
        new.paste(page.block("Backup"))
    for container in new.running.values():
        container.power_off()
    assert not page.untested, f"blocks without a test: {page.untested}"
