"""What a type of destination is checked against: a server, and another client than ours that reads what arrived."""

import shutil
import subprocess
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from datetime import datetime, timedelta
from pathlib import Path
from typing import Any, ClassVar

from generated import same_json
from product import Product


class NotHere(Exception):
    """This server offers no such case."""


class Missing(Exception):
    """There is no such server on this machine."""


@dataclass
class Stored:
    """An event as another client reads it. `None` is a part that the type does not send."""

    payload: bytes
    attributes: dict[str, str] | None
    time: datetime | None


class Target:
    """A running server with a place for events. What a server does not offer stays as it is here."""

    kind: str
    # Whether a repeat leaves one copy; otherwise there are several with the same id, as the type's page says.
    folds_repeats: ClassVar[bool] = True
    # Whether the server keeps the first copy of an id, so that an attempt may report that one existed.
    keeps_first_copy: ClassVar[bool] = False
    # What `generated.events` omits. The type's page must list each as something that the server cannot store.
    cannot_store: ClassVar[frozenset[str]] = frozenset()
    # The precision of stored times.
    time_step: ClassVar[timedelta] = timedelta(microseconds=1)
    # Requests in the check for leaks, and how many connections or statements each concurrent request may leave open.
    # A pool can open a second connection while the first becomes free.
    leak_events: ClassVar[int] = 1000
    held_per_request: ClassVar[int] = 2
    # Whether events of one ordering key share a batch.
    batches_one_key: ClassVar[bool] = False
    # Whether `arrived` lists events in the order of their first arrival.
    reads_in_order: ClassVar[bool] = False
    # Where the server listens, for checks that stand between it and Pushrail.
    address: tuple[str, int]

    def __init__(self, folder: Path, cache: Path) -> None:
        """Starts it. `folder` goes with it; `cache` stays."""
        raise NotImplementedError

    def stop(self) -> None:
        """Ends it."""

    def settings(self, address: tuple[str, int]) -> dict[str, Any]:
        """Of a destination there; `address` is where to find the server."""
        raise NotImplementedError

    def credential(self) -> dict[str, Any]:
        """That is accepted."""
        return {}

    def arrived(self) -> dict[str, list[bytes]]:
        """Every event that is there: its id, and the payload of each copy."""
        raise NotHere

    def same(self, sent: bytes, found: bytes) -> bool:
        """Whether a payload is there as it was sent."""
        return sent == found

    def layouts(self, address: tuple[str, int]) -> list[dict[str, Any]]:
        """Settings for each way in which the type recognises a repeat. `arrived` reads them all."""
        return [self.settings(address)]

    def every_part(self, address: tuple[str, int]) -> dict[str, Any]:
        """Settings that send payload, attributes and time to where `stored` reads them."""
        return self.settings(address)

    def stored(self) -> dict[str, Stored]:
        """The events of `every_part`, by id."""
        raise NotHere

    def same_values(self, sent: bytes, found: bytes) -> bool:
        """Whether a JSON payload kept its values and the order of its keys."""
        return same_json(sent, found)

    def one_by_one(self, address: tuple[str, int]) -> dict[str, Any]:
        """Settings that send one event in each request."""
        return {**self.settings(address), "batch": {"events": 1}}

    def held(self) -> dict[str, int]:
        """The server's own counts of `connections`, statements and whatever else a client can leave behind."""
        return {}

    @contextmanager
    def stalled(self) -> Iterator[None]:
        """While this lasts the server accepts writes and does not finish them, as with a locked table."""
        raise NotHere
        yield

    def listed(self, addresses: list[tuple[str, int]]) -> dict[str, Any]:
        """Settings with these hosts, for a type that accepts a list."""
        raise NotHere

    def batched(self, address: tuple[str, int]) -> dict[str, Any]:
        """Settings that use batches, if the type has them."""
        return self.settings(address)

    def unfit(self) -> set[str]:
        """Payloads that this type refuses, as its page says: `binary`, `empty`, `large`, `text`."""
        return set()

    def picky(self, address: tuple[str, int]) -> tuple[dict[str, Any], bytes, bytes]:
        """Settings of a place that refuses some events; a payload that it takes, and one that it does not."""
        raise NotHere

    def wrong_credential(self) -> dict[str, Any]:
        """That is not accepted."""
        raise NotHere

    def missing(self, address: tuple[str, int]) -> dict[str, Any]:
        """Settings of a place that is not there."""
        raise NotHere

    def too_large(self, address: tuple[str, int]) -> tuple[dict[str, Any], bytes]:
        """Settings of a place that takes little, and a payload that is too much."""
        raise NotHere

    @contextmanager
    def throttled(self) -> Iterator[None]:
        """While this lasts the server asks to slow down."""
        raise NotHere
        yield

    def down(self) -> None:
        """Ends the server; what it has stays."""
        raise NotHere

    def up(self) -> None:
        """Starts it again."""
        raise NotHere

    def rotate(self) -> dict[str, Any]:
        """Has the server accept another credential, and no more the one before."""
        raise NotHere

    def names_another(self, host: str) -> dict[str, Any]:
        """Settings of a server that sends its clients on to this host."""
        raise NotHere

    def check_srv(self, product: Product) -> None:
        """Checks a destination that finds this server through DNS records."""
        raise NotHere


def program(name: str, *folders: str) -> str:
    """Where a program is."""
    found = shutil.which(name) or next(
        (str(path) for folder in folders for path in sorted(Path("/").glob(f"{folder}/{name}"), reverse=True)), None
    )
    if not found:
        raise Missing(f"there is no {name}")
    return found


# Servers start side by side, and two may need the same packages.
INSTALLING = threading.Lock()


def conda(cache: Path, *packages: str) -> Path:
    """The programs of these conda-forge packages."""
    with INSTALLING:
        return _conda(cache, *packages)


def _conda(cache: Path, *packages: str) -> Path:
    folder = cache / ("conda-" + "-".join(package.split("=")[0] for package in packages))
    if not (folder / "done").exists():
        micromamba = program("micromamba")
        command = [micromamba, "create", "--yes", "--quiet", "--prefix", str(folder), "--channel", "conda-forge"]
        done = subprocess.run([*command, *packages], capture_output=True, text=True, check=False)
        if done.returncode != 0:
            raise Missing(f"conda-forge has no {' '.join(packages)}: {done.stderr.strip()[-300:]}")
        (folder / "done").touch()
    return folder / "bin"


def venv(cache: Path, name: str, *packages: str) -> Path:
    """The programs of these Python packages, in an environment of their own."""
    with INSTALLING:
        return _venv(cache, name, *packages)


def _venv(cache: Path, name: str, *packages: str) -> Path:
    folder = cache / f"venv-{name}"
    done = folder / "done"
    if not done.exists() or done.read_text() != " ".join(packages):
        shutil.rmtree(folder, ignore_errors=True)
        subprocess.run(["python3", "-m", "venv", str(folder)], check=True)
        pip = [str(folder / "bin/pip"), "install", "--quiet", "--disable-pip-version-check", "--only-binary", ":all:"]
        installed = subprocess.run([*pip, *packages], capture_output=True, text=True, check=False)
        if installed.returncode != 0:
            raise Missing(f"cannot install {' '.join(packages)}: {installed.stderr.strip()[-300:]}")
        done.write_text(" ".join(packages))
    return folder / "bin"


class Named(Target):
    """A server that the user names: what arrived there, only its owner sees."""

    def __init__(self, kind: str, settings: dict[str, Any], credential: dict[str, Any]) -> None:
        self.kind = kind
        # Only the settings know where it is.
        self.address = ("", 0)
        self._settings = settings
        self._credential = credential

    def settings(self, address: tuple[str, int]) -> dict[str, Any]:
        return self._settings

    def credential(self) -> dict[str, Any]:
        return self._credential
