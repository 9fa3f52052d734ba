"""What a type of destination is checked against: a server, and another client than ours that reads what arrived."""

import shutil
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any, ClassVar

from product import Product


class NotHere(Exception):
    """This server offers no such case."""


class Missing(Exception):
    """There is no such server on this machine."""


class Target:
    """A running server with a place for events. What a server does not offer stays as it is here."""

    kind: ClassVar[str]
    # Whether a repeat leaves one copy; otherwise there are several with the same id, as the type's page says.
    folds_repeats: ClassVar[bool] = True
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


def conda(cache: Path, *packages: str) -> Path:
    """The programs of these conda-forge packages."""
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
        self.named = kind
        self._settings = settings
        self._credential = credential

    def settings(self, address: tuple[str, int]) -> dict[str, Any]:
        return self._settings

    def credential(self) -> dict[str, Any]:
        return self._credential
