"""One node of Pushrail, used as anybody uses it: by its command line."""

import base64
import itertools
import json
import os
import shutil
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from datetime import datetime
from pathlib import Path
from typing import Any

from certificate import certificate
from ports import free_ports

# An address that the node refuses, though other loopback addresses are allowed.
REFUSED = "127.0.0.2"
# How long anything may take that a check waits for.
PATIENCE = 30.0


class Failed(Exception):
    """Something is not as it should be."""


@dataclass
class Event:
    """An event to publish."""

    payload: bytes
    attributes: dict[str, str] = field(default_factory=lambda: {"user_id": "ann"})
    time: datetime | None = None
    key: str | None = None
    content_type: str | None = None


def eventually(what: str | Callable[[], str], probe: Callable[[], bool], patience: float = PATIENCE) -> None:
    """Waits until this is so."""
    end, pause = time.monotonic() + patience, 0.05
    while not probe():
        if time.monotonic() > end:
            raise Failed(f"not within {patience:.0f} s: {what() if callable(what) else what}")
        time.sleep(pause)
        pause = min(pause * 1.3, 0.5)


class Product:
    """A running node with one tenant."""

    def __init__(self, binary: str, server: str) -> None:
        self.binary = binary
        self.environment = {**os.environ, "PUSHRAIL_SERVER": server, "PUSHRAIL_TENANT": "acme"}
        self.numbers = itertools.count(1)
        self.twin: Product | None = None

    def impatient(self) -> "Product":
        """A second node, whose attempts time out after 2 seconds."""
        return self.twin or self

    def run(self, *args: str, stdin: str = "") -> subprocess.CompletedProcess[str]:
        """Runs a command, however it ends."""
        return subprocess.run(
            [self.binary, *args], input=stdin, env=self.environment, capture_output=True, text=True, check=False
        )

    def ask(self, *args: str, stdin: str = "") -> Any:
        """Runs a command that must succeed, and reads its JSON."""
        done = self.run(*args, "-o", "json", stdin=stdin)
        if done.returncode != 0:
            raise Failed(f"`pushrail {' '.join(args)}`: {done.stderr.strip()}")
        return json.loads(done.stdout)

    def destination(self, kind: str, settings: dict[str, Any], credential: dict[str, Any], *flags: str) -> str:
        """Makes a destination, and routes events of its name to it."""
        name = f"{kind.replace('_', '-')}-{next(self.numbers)}"
        with tempfile.TemporaryDirectory() as folder:
            files = [Path(folder, "settings"), Path(folder, "credential")]
            for file, content in zip(files, [settings, credential], strict=True):
                file.write_text(json.dumps(content))
            self.ask(
                "destinations", "create", name, "--kind", kind,
                "--settings-file", str(files[0]), "--credential-file", str(files[1]),
                # Many, and soon: servers come back when they like.
                "--retry-waits", ",".join(["500ms"] * 10 + ["1s"] * 40), "--retry-floor", "500ms", *flags,
            )  # fmt: skip
        self.ask("routes", "create", "--pattern", f"{name}.**", "--destination", name)
        return name

    def publish(self, destination: str, payloads: list[bytes], kind: str = "paid") -> list[str]:
        """Publishes events for a destination, all at once; answers with their ids."""
        return self.send(destination, [Event(payload) for payload in payloads], kind)

    def send(self, destination: str, events: list[Event], kind: str = "paid") -> list[str]:
        """Publishes events with their attributes, times and ordering keys, and returns their ids."""
        lines = [
            json.dumps(
                {
                    "type": f"{destination}.{kind}",
                    "base64": base64.b64encode(event.payload).decode(),
                    "content_type": event.content_type
                    or ("application/json" if is_json(event.payload) else "application/octet-stream"),
                    "attributes": event.attributes,
                    "time": event.time and event.time.isoformat(),
                    "ordering_key": event.key,
                }
            )
            for event in events
        ]
        done = self.run("publish", "--batch-file", "-", "-o", "json", stdin="\n".join(lines))
        if done.returncode != 0:
            raise Failed(f"publish: {done.stderr.strip()}")
        return [json.loads(line)["event"] for line in done.stdout.splitlines()]

    def replay(self, destination: str, events: list[str], *flags: str) -> None:
        """Replays all of a destination's deliveries, and waits until these events are delivered again."""
        self.ask("deliveries", "replay", "--destination", destination, "--since", "1h", "--wait", *flags)
        self.delivered(destination, events)

    @staticmethod
    def instant(time: str) -> datetime:
        """Parses a time of the command line's JSON."""
        return datetime.fromisoformat(time)

    def failures(self, destination: str) -> list[dict[str, Any]]:
        """The failed attempts, the newest first."""
        return [attempt for attempt in self.attempts(destination) if attempt["failure"]]

    def deliveries(self, destination: str) -> dict[str, dict[str, Any]]:
        """Each event's delivery."""
        found = self.ask("deliveries", "list", "--destination", destination, "--all")["deliveries"]
        return {delivery["event"]: delivery for delivery in found}

    def attempts(self, destination: str) -> list[dict[str, Any]]:
        """All attempts, the newest first."""
        return list(self.ask("attempts", "list", "--destination", destination, "--all")["attempts"])

    def settled(self, destination: str, events: list[str], patience: float = PATIENCE) -> dict[str, str]:
        """Waits until these events are delivered or dead; answers with the state of each."""
        states: dict[str, str] = {}

        def over() -> bool:
            found = self.deliveries(destination)
            states.update({event: found[event]["state"] for event in events if event in found})
            return len(states) == len(events) and "scheduled" not in states.values()

        try:
            eventually("all events are delivered or dead", over, patience)
        except Failed as failed:
            raise Failed(f"{failed}; {self.why(destination)}") from failed
        return states

    def delivered(self, destination: str, events: list[str], patience: float = PATIENCE) -> None:
        """Waits until these events are delivered, and fails if one is not."""
        states = self.settled(destination, events, patience)
        if set(states.values()) != {"delivered"}:
            raise Failed(f"{states}; {self.why(destination)}")

    def why(self, destination: str) -> str:
        """What came back last."""
        failed = self.failures(destination)
        if not failed:
            return "no attempt has failed"
        last = failed[0]
        excerpt = last["excerpt"].get("text") or ""
        return f"{last['failure']['cause']}: {last['detail']} {excerpt[:400]}"

    def causes(self, destination: str) -> set[str]:
        """Why attempts failed."""
        return {attempt["failure"]["cause"] for attempt in self.failures(destination)}


def is_json(payload: bytes) -> bool:
    """Whether a payload is JSON."""
    try:
        json.loads(payload)
    except ValueError:
        return False
    return True


@contextmanager
def started(binary: str, prefix: Sequence[str] = (), overrides: dict[str, str] | None = None) -> Iterator[Product]:
    """Runs a node until the block exits. `prefix` wraps its command, and `overrides` changes its environment."""
    with tempfile.TemporaryDirectory() as folder:
        client, peer, http = (f"127.0.0.1:{port}" for port in free_ports(3))
        environment = {
            **os.environ,
            "PUSHRAIL_DELIVERY__ALLOWED_NETWORKS": "127.0.0.0/8",
            "PUSHRAIL_DELIVERY__REFUSED_NETWORKS": f"{REFUSED}/32",
            "PUSHRAIL_DELIVERY__CONNECT_TIMEOUT": "2s",
            "PUSHRAIL_DELIVERY__ATTEMPT_TIMEOUT": "10s",
            "PUSHRAIL_EGRESS__CA_FILE": str(certificate()),
            **(overrides or {}),
        }
        # It ends with this process, however that ends.
        ends_with_us = ["setpriv", "--pdeathsig", "KILL", "--"] if shutil.which("setpriv") else []
        command = [
            *ends_with_us, *prefix, binary, "serve", "--node-id", "1", "--data-dir", f"{folder}/data",
            "--listen", client, "--peer-listen", peer, "--http-listen", http,
        ]  # fmt: skip
        with open(f"{folder}/log", "wb") as log:
            node = subprocess.Popen(command, env=environment, stdout=log, stderr=log)
        try:
            product = Product(binary, client)
            member = f"1={peer},{client},{http}"
            eventually("the node serves", lambda: product.run("cluster", "init", "--member", member).returncode == 0)
            eventually("it takes settings", lambda: product.run("tenants", "create", "acme").returncode == 0)
            yield product
            if node.poll() is not None:
                raise Failed(f"the node ended: {Path(folder, 'log').read_text()[-2000:]}")
        finally:
            node.kill()
            node.wait()
