"""MySQL: the real server from conda-forge. Its own client reads what arrived."""

import json
import os
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import page
from certificate import certificate
from ports import free_ports
from product import eventually
from sql import EVERY_PART, issue
from target import Stored, Target, conda
from targets.postgres import as_text, with_us


class Server(Target):
    kind = "mysql"
    keeps_first_copy = True
    batches_one_key = True
    reads_in_order = True
    # An empty SQL mode makes the server truncate values silently.
    sql_mode = ""

    def __init__(self, folder: Path, cache: Path) -> None:
        self.folder = folder
        self.address = ("127.0.0.1", free_ports(1)[0])
        self.password = "correct horse"
        self.certificate = issue(folder / "certificate", certificate(), "IP:127.0.0.1")
        self.options = [
            "--no-defaults",
            f"--datadir={folder / 'data'}",
            *(["--user=root"] if os.geteuid() == 0 else []),
        ]
        self.server, self.client = self.install(cache)
        self.up()
        self.query("CREATE DATABASE shop", "mysql")
        self.query(page.block("mysql", "CREATE USER"))
        self.query("ALTER TABLE events ADD arrival SERIAL")
        self.table("parts", "ADD attributes LONGTEXT, ADD happened_at TIMESTAMP(6) NULL")
        self.table("picky", "ADD voucher VARCHAR(40) AS (JSON_VALUE(payload, '$.voucher')) STORED UNIQUE")
        self.table("dropped")
        self.query("""INSERT INTO picky VALUES ('other', 'paid', now(), '{"voucher":"used"}', DEFAULT)""")
        self.query("DROP TABLE dropped")

    def install(self, cache: Path) -> tuple[list[str], str]:
        """Creates the data directory, and returns the server's command and the client's program."""
        programs = conda(cache, "mysql-server=9", "mysql-client=9")
        server = [str(programs / "mysqld"), *self.options, "--mysqlx=OFF", "--skip-log-bin", "--performance-schema=OFF"]
        subprocess.run(with_us([*server, "--initialize-insecure"]), check=True, capture_output=True)
        return server, str(programs / "mysql")

    def table(self, name: str, changes: str = "") -> dict[str, Any]:
        """Creates the documented table and its grants under `name`, alters the table, and returns settings for it."""
        commands = page.block("mysql", "CREATE USER").replace("events", name).splitlines()
        commands += [f"ALTER TABLE {name} {changes};"] if changes else []
        self.query("\n".join(line for line in commands if not line.startswith("CREATE USER")))
        return {**self.settings(self.address), "table": name}

    def stop(self) -> None:
        self.down()

    def command(self, database: str = "shop", user: str = "root") -> list[str]:
        """The client's command line."""
        where = [f"--host={self.address[0]}", f"--port={self.address[1]}", f"--user={user}", f"--database={database}"]
        password = [] if user == "root" else [f"--password={self.password}"]
        return [self.client, "--no-defaults", *where, *password, "--batch", "--skip-column-names", "--unbuffered"]

    def query(self, statements: str, database: str = "shop") -> str:
        """Runs statements as the superuser, and returns the output."""
        done = subprocess.run(self.command(database), input=statements, check=True, stdout=subprocess.PIPE, text=True)
        return done.stdout

    @contextmanager
    def session(self, statements: str) -> Iterator[None]:
        """Runs statements, and keeps their connection open until the block exits."""
        with subprocess.Popen(self.command(), stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as client:
            assert client.stdin and client.stdout
            print(f"{statements}; SELECT 1;", file=client.stdin, flush=True)
            client.stdout.readline()
            yield

    def settings(self, address: tuple[str, int]) -> dict[str, Any]:
        return {"url": f"mysql://{address[0]}:{address[1]}/shop", "table": "events"}

    def credential(self) -> dict[str, Any]:
        return {"user": "pushrail", "password": self.password}

    def arrived(self, rows: str = "events ORDER BY arrival") -> dict[str, list[bytes]]:
        found: dict[str, list[bytes]] = {}
        for row in self.query(f"SELECT event_id, HEX(payload) FROM {rows}").splitlines():
            event, payload = row.split("\t")
            found.setdefault(event, []).append(bytes.fromhex(payload))
        return found

    def same(self, sent: bytes, found: bytes) -> bool:
        return as_text(sent) == found

    def every_part(self, address: tuple[str, int]) -> dict[str, Any]:
        return {**self.settings(address), "table": "parts", "columns": EVERY_PART}

    def stored(self) -> dict[str, Stored]:
        rows = self.query(
            "SET time_zone = '+00:00'; SELECT event_id, HEX(payload), HEX(attributes), happened_at FROM parts"
        )
        return {
            event: Stored(
                bytes.fromhex(payload),
                json.loads(bytes.fromhex(attributes)),
                datetime.fromisoformat(time).replace(tzinfo=UTC),
            )
            for event, payload, attributes, time in (row.split("\t") for row in rows.splitlines())
        }

    def same_values(self, sent: bytes, found: bytes) -> bool:
        return sent == found

    def held(self) -> dict[str, int]:
        counts = "SELECT count(*), count(info) FROM information_schema.processlist WHERE user = 'pushrail'"
        connections, running, _, prepared = self.query(f"{counts}; SHOW STATUS LIKE 'Prepared_stmt_count'").split()
        return {"connections": int(connections), "statements": int(running), "prepared statements": int(prepared)}

    @contextmanager
    def stalled(self) -> Iterator[None]:
        # Lock the rows rather than the table. The server notices a closed connection while it waits for a table lock,
        # but not while it waits for a row lock.
        with self.session("BEGIN; SELECT count(*) FROM events FORCE INDEX (PRIMARY) FOR UPDATE"):
            yield

    def picky(self, address: tuple[str, int]) -> tuple[dict[str, Any], bytes, bytes]:
        # The table `picky` has a unique voucher column, and already holds a row with the voucher `used`.
        url = f"mysql://{address[0]}:{address[1]}/shop?ssl-mode=DISABLED"
        return {"url": url, "table": "picky"}, b"{}", b'{"voucher":"used"}'

    def wrong_credential(self) -> dict[str, Any]:
        return {"user": "pushrail", "password": "wrong"}

    def missing(self, address: tuple[str, int]) -> dict[str, Any]:
        return {"url": f"mysql://{address[0]}:{address[1]}/shop?ssl-mode=REQUIRED", "table": "dropped"}

    def too_large(self, address: tuple[str, int]) -> tuple[dict[str, Any], bytes]:
        # The packet limit applies to new connections. It need not be reset, because later checks send smaller events.
        self.query("SET GLOBAL max_allowed_packet = 65536")
        return self.settings(address), b"x" * 65536

    @contextmanager
    def throttled(self) -> Iterator[None]:
        self.query("ALTER USER pushrail WITH MAX_CONNECTIONS_PER_HOUR 1")
        subprocess.run(self.command(user="pushrail"), input=b"SELECT 1", check=True, capture_output=True)
        try:
            yield
        finally:
            self.query("ALTER USER pushrail WITH MAX_CONNECTIONS_PER_HOUR 0")

    def down(self) -> None:
        self.process.kill()
        self.process.wait()

    def up(self) -> None:
        options = {
            "bind-address": self.address[0],
            "port": self.address[1],
            "socket": self.folder / "socket",
            "pid-file": self.folder / "pid",
            "ssl-ca": certificate(),
            "ssl-cert": self.certificate,
            "ssl-key": self.certificate,
            "innodb-flush-log-at-trx-commit": 2,
            # These server defaults would change or lose values unless Pushrail overrides them in its session.
            "sql-mode": self.sql_mode,
            "default-time-zone": "+05:30",
            "init-connect": "SET NAMES latin1, autocommit = 0",
        }
        command = [*self.server, *(f"--{name}={value}" for name, value in options.items())]
        with open(self.folder / "log", "ab") as log:
            self.process = subprocess.Popen(with_us(command), stdout=log, stderr=log, cwd="/")
        probe = [*self.command("mysql"), "--execute=SELECT 1"]
        eventually(
            "the server is ready", lambda: not subprocess.run(probe, check=False, capture_output=True).returncode, 60
        )

    def rotate(self) -> dict[str, Any]:
        self.password = "battery staple"
        self.query(f"ALTER USER pushrail IDENTIFIED BY '{self.password}'")
        return self.credential()
