"""The interface of a test target: a server, and an independent client that reads what Pushrail delivered to it."""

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
    """The check does not apply to this server."""


class Missing(Exception):
    """The server is not available on this machine."""


@dataclass
class Stored:
    """An event as an independent client reads it. A field is `None` if the destination type does not send it."""

    payload: bytes
    attributes: dict[str, str] | None
    time: datetime | None


class Target:
    """A running server that can receive events. Subclasses override only the methods that their server supports."""

    kind: str
    # Whether the server deduplicates a resent event. If not, it stores several copies with the same id, as the
    # destination type's documentation says.
    folds_repeats: ClassVar[bool] = True
    # Whether the server keeps the first copy of an event and ignores later copies. An attempt may then report that the
    # event already existed.
    keeps_first_copy: ClassVar[bool] = False
    # The kinds of values that `generated.events` must omit. The destination type's documentation must list each kind as
    # one that the server cannot store.
    cannot_store: ClassVar[frozenset[str]] = frozenset()
    # The precision of stored times.
    time_step: ClassVar[timedelta] = timedelta(microseconds=1)
    # Parameters of the leak check: the number of requests to send, and how many connections or statements may stay open
    # per concurrent request. A pool can open a second connection just as the first becomes free.
    leak_events: ClassVar[int] = 1000
    held_per_request: ClassVar[int] = 2
    # Whether events of one ordering key share a batch.
    batches_one_key: ClassVar[bool] = False
    # Whether `arrived` lists events in the order of their first arrival.
    reads_in_order: ClassVar[bool] = False
    # The server's address, for checks that put a proxy between it and Pushrail.
    address: tuple[str, int]

    def __init__(self, folder: Path, cache: Path) -> None:
        """Starts the server. `folder` is deleted afterwards, and `cache` persists between runs."""
        raise NotImplementedError

    def stop(self) -> None:
        """Stops the server."""

    def settings(self, address: tuple[str, int]) -> dict[str, Any]:
        """Returns the settings of a destination that reaches the server at `address`."""
        raise NotImplementedError

    def credential(self) -> dict[str, Any]:
        """Returns a credential that the server accepts."""
        return {}

    def arrived(self) -> dict[str, list[bytes]]:
        """Returns the payload of each stored copy of every event, by event id."""
        raise NotHere

    def same(self, sent: bytes, found: bytes) -> bool:
        """Returns whether a stored payload matches the one that was sent."""
        return sent == found

    def layouts(self, address: tuple[str, int]) -> list[dict[str, Any]]:
        """Returns settings for each of the type's ways to detect duplicates. `arrived` must read events from all."""
        return [self.settings(address)]

    def every_part(self, address: tuple[str, int]) -> dict[str, Any]:
        """Returns settings that deliver the payload, attributes and time, so that `stored` can read them back."""
        return self.settings(address)

    def stored(self) -> dict[str, Stored]:
        """Returns the events that were sent with the settings of `every_part`, by id."""
        raise NotHere

    def same_values(self, sent: bytes, found: bytes) -> bool:
        """Whether a JSON payload kept its values and the order of its keys."""
        return same_json(sent, found)

    def one_by_one(self, address: tuple[str, int]) -> dict[str, Any]:
        """Settings that send one event in each request."""
        return {**self.settings(address), "batch": {"events": 1}}

    def held(self) -> dict[str, int]:
        """Returns the server's counts of resources that a client can leak, such as `connections` and statements."""
        return {}

    @contextmanager
    def stalled(self) -> Iterator[None]:
        """Until the block exits, the server accepts writes but does not finish them, as with a locked table."""
        raise NotHere
        yield

    def listed(self, addresses: list[tuple[str, int]]) -> dict[str, Any]:
        """Returns settings that list these hosts, if the destination type accepts several hosts."""
        raise NotHere

    def batched(self, address: tuple[str, int]) -> dict[str, Any]:
        """Settings that use batches, if the type has them."""
        return self.settings(address)

    def unfit(self) -> set[str]:
        """Returns the kinds of payload that the type is documented to reject: `binary`, `empty`, `large` or `text`."""
        return set()

    def picky(self, address: tuple[str, int]) -> tuple[dict[str, Any], bytes, bytes]:
        """Returns settings for a target that rejects some events, a payload that it accepts, and one that it rejects.
        """
        raise NotHere

    def wrong_credential(self) -> dict[str, Any]:
        """Returns a credential that the server rejects."""
        raise NotHere

    def missing(self, address: tuple[str, int]) -> dict[str, Any]:
        """Returns settings for a target that does not exist, such as a missing table."""
        raise NotHere

    def too_large(self, address: tuple[str, int]) -> tuple[dict[str, Any], bytes]:
        """Returns settings for a target with a size limit, and a payload that exceeds it."""
        raise NotHere

    @contextmanager
    def throttled(self) -> Iterator[None]:
        """Makes the server throttle requests until the block exits."""
        raise NotHere
        yield

    def down(self) -> None:
        """Stops the server, and keeps its data."""
        raise NotHere

    def up(self) -> None:
        """Restarts the server after `down`."""
        raise NotHere

    def rotate(self) -> dict[str, Any]:
        """Makes the server accept a new credential instead of the previous one, and returns it."""
        raise NotHere

    def names_another(self, host: str) -> dict[str, Any]:
        """Returns settings for a server that refers its clients to this host."""
        raise NotHere

    def check_srv(self, product: Product) -> None:
        """Checks a destination that finds this server through DNS records."""
        raise NotHere


def program(name: str, *folders: str) -> str:
    """Returns a program's path, from `PATH` or these folders. Raises `Missing` if it is not installed."""
    found = shutil.which(name) or next(
        (str(path) for folder in folders for path in sorted(Path("/").glob(f"{folder}/{name}"), reverse=True)), None
    )
    if not found:
        raise Missing(f"there is no {name}")
    return found


# A lock for installing packages, because servers start concurrently and two may need the same packages.
INSTALLING = threading.Lock()


def conda(cache: Path, *packages: str) -> Path:
    """Installs these conda-forge packages once, and returns the folder with their programs."""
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
    """Installs these Python packages in their own virtual environment, and returns the folder with their programs."""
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
    """A server that the user provides. The checks cannot read what arrived there."""

    def __init__(self, kind: str, settings: dict[str, Any], credential: dict[str, Any]) -> None:
        self.kind = kind
        # The address is unused, because the user's settings already contain it.
        self.address = ("", 0)
        self._settings = settings
        self._credential = credential

    def settings(self, address: tuple[str, int]) -> dict[str, Any]:
        return self._settings

    def credential(self) -> dict[str, Any]:
        return self._credential
