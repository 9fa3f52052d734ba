"""BigQuery as emulated by `local-bigquery`, which is not from Google. Our own proxy in front of it checks tokens."""

import base64
import json
import subprocess
import urllib.request
from collections.abc import Iterator
from contextlib import contextmanager
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

import page
from front import Front
from google_account import Account, refusal
from ports import free_ports
from product import eventually
from receiver import Answer, Request
from target import Missing, Stored, Target, conda

DUCKDB = "1.5.5"
PACKAGES = [
    "local-bigquery==0.3.2",
    f"duckdb=={DUCKDB}",
    f"duckdb-extension-ducklake=={DUCKDB}",
    f"duckdb-extension-spatial=={DUCKDB}",
]
# A script that starts the emulator with the installed DuckDB extensions, which it would otherwise try to download.
LAUNCHER = """
import pathlib, sysconfig
import duckdb

connect = duckdb.connect
installed = pathlib.Path.cwd() / "extensions"
platform = connect().execute("PRAGMA platform").fetchone()[0]
for file in pathlib.Path(sysconfig.get_path("purelib")).glob("duckdb_extension_*/extensions/*/*.duckdb_extension"):
    link = installed / file.parent.name / platform / file.name
    link.parent.mkdir(parents=True, exist_ok=True)
    link.symlink_to(file)

def connected(*args, config=None, **others):
    connection = connect(*args, config={"extension_directory": str(installed)}, **others)
    connection.execute("LOAD icu; SET GLOBAL TimeZone = 'UTC'; LOAD ducklake; LOAD spatial")
    return connection

duckdb.connect = connected

from local_bigquery import cli

cli.main()
"""
# The size limit of a request to the table `small`. Google's limit is 10 MB.
SMALL = 3000


def column(name: str, kind: str, mode: str = "NULLABLE") -> dict[str, str]:
    """A column of a table."""
    return {"name": name, "type": kind, "mode": mode}


HEAD = [
    column("event_id", "STRING", "REQUIRED"),
    column("event_type", "STRING", "REQUIRED"),
    column("accepted_at", "TIMESTAMP", "REQUIRED"),
]
TABLES = {
    "parts": [HEAD[0], column("happened", "TIMESTAMP"), column("attributes", "STRING"), column("payload", "STRING")],
    "small": [*HEAD, column("payload", "JSON")],
    "numbers": [column("event_id", "STRING", "REQUIRED"), column("number", "INT64")],
}


def installed(cache: Path) -> Path:
    """Installs the emulator's packages, which need a newer Python than Debian's, and returns that interpreter."""
    folder = cache / "venv-bigquery"
    done = folder / "done"
    if not done.exists() or done.read_text() != " ".join(PACKAGES):
        python = conda(cache, "python=3.13") / "python"
        subprocess.run([python, "-m", "venv", "--clear", str(folder)], check=True)
        pip = [str(folder / "bin/pip"), "install", "--quiet", "--disable-pip-version-check", "--only-binary", ":all:"]
        said = subprocess.run([*pip, *PACKAGES], capture_output=True, text=True, check=False)
        if said.returncode != 0:
            raise Missing(f"cannot install {PACKAGES[0]}: {said.stderr.strip()[-300:]}")
        done.write_text(" ".join(PACKAGES))
    return folder / "bin/python"


class Server(Target):
    kind = "bigquery"

    def __init__(self, folder: Path, cache: Path) -> None:
        python = installed(cache)
        port, other = free_ports(2)
        self.emulator = ("127.0.0.1", port)
        command = [
            "setpriv", "--pdeathsig", "KILL", str(python), "-c", LAUNCHER, "--host", "127.0.0.1",
            "--port", str(port), "--grpc-port", str(other), "--project", "acme-prod", "--data-dir", f"{folder}/data",
        ]  # fmt: skip
        with open(folder / "log", "wb") as log:
            self.process = subprocess.Popen(command, cwd=folder, stdout=log, stderr=log)
        eventually("the emulator answers", self.answers, 60)
        self.ask("/datasets", {"datasetReference": {"projectId": "acme-prod", "datasetId": "shop"}})
        self.rows(page.block("bigquery", "CREATE TABLE"))
        for name, columns in TABLES.items():
            place = {"projectId": "acme-prod", "datasetId": "shop", "tableId": name}
            self.ask("/datasets/shop/tables", {"tableReference": place, "schema": {"fields": columns}})
        self.account = Account()
        # Queued responses that the next inserts get instead of the emulator's responses.
        self.failures: list[Answer] = []
        self.busy = False
        self.away = False
        self.front = Front(self.emulator, self.refuses)
        self.address = self.front.address

    def stop(self) -> None:
        self.front.down()
        self.process.kill()
        self.process.wait()

    def ask(self, path: str, body: dict[str, Any] | None = None) -> Any:
        """Calls the emulator directly."""
        url = f"http://{self.emulator[0]}:{self.emulator[1]}/bigquery/v2/projects/acme-prod{path}"
        data = json.dumps(body).encode() if body else None
        with urllib.request.urlopen(
            urllib.request.Request(url, data, {"content-type": "application/json"}), timeout=30
        ) as answer:
            return json.load(answer)

    def rows(self, query: str) -> list[list[Any]]:
        """Runs a statement, and returns its rows."""
        result = self.ask("/queries", {"query": query, "useLegacySql": False, "maxResults": 100_000})
        return [[cell["v"] for cell in row["f"]] for row in result.get("rows", [])]

    def answers(self) -> bool:
        """Whether the emulator responds."""
        try:
            return bool(self.ask("/datasets"))
        except OSError:
            return False

    def refuses(self, request: Request) -> Answer | None:
        """Returns an error response if Google would reject a request that the emulator accepts."""
        if self.away:
            raise ConnectionResetError
        if refused := self.account.refuses(request):
            return refused
        if self.failures and request.method == "POST":
            return self.failures.pop(0)
        if self.busy:
            return refusal(403, "rateLimitExceeded", "Exceeded rate limits: too many api requests per user per method")
        # Accept inserts into `sink` without the emulator, which is too slow for the leak check's 1,000 requests.
        if "/tables/sink/" in request.path:
            return Answer(200, b"{}")
        if "/tables/small/" in request.path and len(request.body) > SMALL:
            return refusal(413, "badRequest", f"Request payload size exceeds the limit: {SMALL} bytes.")
        return None

    def settings(self, address: tuple[str, int]) -> dict[str, Any]:
        endpoint = f"http://{address[0]}:{address[1]}"
        return {"endpoint": endpoint, "dataset": "shop", "table": "events", "batch": {"wait": "200ms"}}

    def credential(self) -> dict[str, Any]:
        return self.account.key_file()

    def arrived(self) -> dict[str, list[bytes]]:
        found: dict[str, list[bytes]] = {}
        for event, payload in self.rows("SELECT event_id, payload FROM shop.events"):
            found.setdefault(event, []).append(payload.encode())
        return found

    def same(self, sent: bytes, found: bytes) -> bool:
        try:
            sent.decode()
        except UnicodeDecodeError:
            return found == base64.b64encode(sent)
        return found == sent

    def every_part(self, address: tuple[str, int]) -> dict[str, Any]:
        columns = {"event_id": "id", "happened": "time", "attributes": "attributes", "payload": "payload"}
        return {**self.settings(address), "table": "parts", "columns": columns}

    def stored(self) -> dict[str, Stored]:
        rows = self.rows("SELECT event_id, payload, attributes, UNIX_MICROS(happened) FROM shop.parts")
        epoch = datetime.fromtimestamp(0, UTC)
        return {
            event: Stored(payload.encode(), json.loads(attributes), epoch + timedelta(microseconds=int(micros)))
            for event, payload, attributes, micros in rows
        }

    def same_values(self, sent: bytes, found: bytes) -> bool:
        return sent == found

    def one_by_one(self, address: tuple[str, int]) -> dict[str, Any]:
        return {**super().one_by_one(address), "table": "sink"}

    def picky(self, address: tuple[str, int]) -> tuple[dict[str, Any], bytes, bytes]:
        columns = {"event_id": "id", "number": "payload"}
        return {**self.settings(address), "table": "numbers", "columns": columns}, b"17", b"seventeen"

    def wrong_credential(self) -> dict[str, Any]:
        return Account().key_file()

    def missing(self, address: tuple[str, int]) -> dict[str, Any]:
        return {**self.settings(address), "table": "nowhere"}

    def too_large(self, address: tuple[str, int]) -> tuple[dict[str, Any], bytes]:
        return {**self.settings(address), "table": "small"}, b"x" * SMALL

    @contextmanager
    def throttled(self) -> Iterator[None]:
        self.busy = True
        try:
            yield
        finally:
            self.busy = False

    def down(self) -> None:
        self.away = True
        self.front.down()

    def up(self) -> None:
        self.away = False
        self.front.up()

    def rotate(self) -> dict[str, Any]:
        self.account.renew()
        return self.credential()
