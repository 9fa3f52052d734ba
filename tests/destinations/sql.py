"""Shared helpers for the checks of SQL databases."""

import json
import subprocess
from pathlib import Path
from typing import Any

from checks import holds
from product import Product, eventually
from target import Target, program

EVERY_PART = {
    "event_id": "id",
    "event_type": "type",
    "accepted_at": "accepted",
    "payload": "payload",
    "attributes": "attributes",
    "happened_at": "time",
}
# Payloads that are not text, or that a binary column could misread as escape sequences.
BYTES = [rb"C:\\dir", rb"\"", rb"\x41", rb"\101", b"a\0b", bytes(range(256)), "ä 😀 ".encode(), b""]


def issue(file: Path, authority: Path | None, names: str = "") -> Path:
    """Generates a certificate and its key in one file. `authority` signs it; without one, the certificate is a CA."""
    key = file.with_suffix(".key")
    command = [program("openssl"), "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-days", "2", "-keyout", str(key)]
    command += ["-subj", f"/CN=project:{file.name}", *(["-addext", f"subjectAltName={names}"] if names else [])]
    if authority:
        command += ["-addext", "basicConstraints=critical,CA:FALSE", "-CA", str(authority), "-CAkey", str(authority)]
    file.write_bytes(subprocess.run(command, check=True, capture_output=True).stdout + key.read_bytes())
    file.chmod(0o600)
    return file


def public_part(file: Path) -> str:
    """Returns the certificate, without the key, from a file that `issue` wrote."""
    return file.read_text().partition("-----BEGIN PRIVATE")[0]


def deliver(product: Product, server: Target, settings: dict[str, Any], payloads: list[bytes]) -> tuple[str, list[str]]:
    """Creates a destination and delivers events to it without a failure. Returns its name and the events' ids."""
    name = product.destination(server.kind, settings, server.credential())
    events = product.publish(name, payloads)
    eventually("an attempt ends", lambda: bool(product.attempts(name)))
    holds(not product.failures(name), product.why(name))
    product.delivered(name, events)
    return name, events


def first_failure(product: Product, name: str) -> dict[str, Any]:
    """Waits for a failed attempt, and returns it."""
    eventually("an attempt fails", lambda: bool(product.failures(name)))
    return product.failures(name)[-1]


def fails_as(product: Product, name: str, expected: dict[str, str]) -> None:
    """Publishes each key of `expected` as a payload, and checks the class and cause of the event's first failure."""
    for payload, outcome in expected.items():
        [event] = product.publish(name, [json.dumps(payload).encode()])

        def failures(event: str = event) -> list[dict[str, Any]]:
            return [attempt for attempt in product.failures(name) if attempt["event"] == event]

        eventually(f"{payload} fails", lambda: bool(failures()))
        failure = failures()[-1]["failure"]
        holds(f"{failure['class']} {failure['cause']}" == outcome, f"{payload} is not {outcome}: {failure}")


def details(product: Product, name: str) -> dict[str, str]:
    """Returns the detail of each event's latest attempt."""
    return {attempt["event"]: attempt["detail"] for attempt in reversed(product.attempts(name))}
