"""NATS JetStream: Debian's server, with the documented stream and permissions. `nats-py` reads the messages."""

import asyncio
import json
import shlex
import signal
import subprocess
import urllib.request
from collections.abc import Awaitable, Callable, Iterator
from contextlib import contextmanager
from dataclasses import replace
from pathlib import Path
from typing import Any, TypeVar

import nats
from nats.aio.msg import Msg
from nats.errors import Error
from nats.js import JetStreamContext
from nats.js.api import DiscardPolicy, StorageType, StreamConfig

import page
from certificate import certificate
from ports import free_ports
from product import eventually
from target import Stored, Target, program

T = TypeVar("T")

# The example key pair of the NATS documentation.
SEED = "SUACSSL3UAHUDXKFSNVUZRF5UHPMWZ6BFDTJ7M6USDXIEDNPPQYYYCU3VY"
PUBLIC = "UDXU4RCSJNZOIQHZNWXHXORDPRTGNJAHAHFRGZNEEJCPQTT2M7NLCNF4"
OWN_HEADERS = {"Nats-Msg-Id", "event-type", "content-type", "tenant"}


def documented_stream() -> StreamConfig:
    """Converts the documented `nats stream add` command to a configuration. Debian and conda-forge lack `nats`."""
    match shlex.split(page.block("nats", "nats stream add"))[3:]:
        case [name, "--subjects", subjects, "--storage", storage, "--dupe-window", window, "--defaults"]:
            seconds = int(window.removesuffix("h")) * 3600
            return StreamConfig(name=name, subjects=[subjects], storage=StorageType(storage), duplicate_window=seconds)
        case other:
            raise ValueError(f"unknown options: {other}")


def event_id(message: Msg) -> str:
    """The id of a message's event."""
    return str(message.headers["Nats-Msg-Id"]).split(".")[0]


class Process:
    """A server process. Its configuration must let the user `reader` do everything."""

    def __init__(self, folder: Path, config: str) -> None:
        self.folder = folder
        self.address = ("127.0.0.1", free_ports(1)[0])
        self.url = f"nats://127.0.0.1:{self.address[1]}"
        self.configure(config)
        self.start()

    def configure(self, config: str) -> None:
        """Writes the configuration file."""
        self.folder.mkdir(exist_ok=True)
        (self.folder / "nats.conf").write_text(f'listen: "127.0.0.1:{self.address[1]}"\n{config}')

    def start(self) -> None:
        """Starts the server, which is killed when this process exits."""
        server = program("nats-server", "usr/sbin")
        command = [program("setpriv"), "--pdeathsig", "KILL", "--", server, "-c", "nats.conf"]
        with (self.folder / "log").open("wb") as log:
            self.process = subprocess.Popen(command, stdout=log, stderr=log, cwd=self.folder)
        self.logs("Server is ready")

    def logs(self, line: str) -> None:
        """Waits until the server's log contains `line`."""
        log = self.folder / "log"
        eventually(lambda: f"NATS logs {line!r}: {log.read_text()[-2000:]}", lambda: line in log.read_text())

    def close(self) -> None:
        """Kills the server."""
        self.process.kill()
        self.process.wait()

    def call(self, request: Callable[[JetStreamContext], Awaitable[T]]) -> T:
        """Runs a request as `reader`."""

        async def run() -> T:
            async def ignore(_: Error) -> None:
                """Ignores the error, because the client also raises it."""

            client = await nats.connect(
                self.url, user="reader", password="reader", allow_reconnect=False, error_cb=ignore, connect_timeout=20
            )
            try:
                return await request(client.jetstream(timeout=20))
            finally:
                await client.close()

        return asyncio.run(run())

    def add_stream(self, config: StreamConfig) -> None:
        """Creates a stream."""
        self.call(lambda jetstream: jetstream.add_stream(config))

    def messages(self, stream: str = "EVENTS") -> list[Msg]:
        """All messages of a stream, in order."""

        async def read(jetstream: JetStreamContext) -> list[Msg]:
            info = await jetstream.stream_info(stream)
            reader = await jetstream.subscribe(info.config.subjects[0], stream=stream, ordered_consumer=True)
            return [await reader.next_msg(timeout=20) for _ in range(info.state.messages)]

        return self.call(read)


class Server(Target):
    kind = "nats"
    # A resent event leaves an extra copy in the stream. `cases/nats.py` checks that there is at most one extra copy.
    folds_repeats = False
    reads_in_order = True

    def __init__(self, folder: Path, cache: Path) -> None:
        self.folder = folder
        self.monitor = free_ports(1)[0]
        self.login: dict[str, Any] = {"user": "pushrail", "password": "correct horse"}
        self.nats = Process(folder, self.config('user: pushrail, password: "correct horse"'))
        self.address = self.nats.address
        self.nats.add_stream(documented_stream())
        self.nats.add_stream(StreamConfig(name="SMALL", subjects=["small.>"], max_msg_size=1000))

    def config(self, writer: str) -> str:
        """Returns the server's configuration. `writer` holds the login fields of the user that Pushrail connects as."""
        permissions = page.block("nats", "permissions:").replace('"order.>"', '"order.>", "small.>", "nowhere.>"')
        return f"""
            http: "127.0.0.1:{self.monitor}"
            tls {{ cert_file: "{certificate()}", key_file: "{certificate()}", timeout: 20 }}
            allow_non_tls: true
            jetstream {{ store_dir: data }}
            authorization {{
              timeout: 20
              users: [
                {{ user: reader, password: reader }}
                {{ {writer}, {permissions} }}
              ]
            }}
            """

    def up(self) -> None:
        self.nats.start()

    def down(self) -> None:
        self.nats.process.terminate()
        self.nats.process.wait()

    def stop(self) -> None:
        self.nats.close()

    def settings(self, address: tuple[str, int]) -> dict[str, Any]:
        return self.listed([address])

    def listed(self, addresses: list[tuple[str, int]]) -> dict[str, Any]:
        return {"url": "tls://" + ",".join(f"{host}:{port}" for host, port in addresses), "subject": "order.{type}"}

    def credential(self) -> dict[str, Any]:
        return self.login

    def arrived(self) -> dict[str, list[bytes]]:
        found: dict[str, list[bytes]] = {}
        for message in self.nats.messages():
            found.setdefault(event_id(message), []).append(message.data)
        return found

    def stored(self) -> dict[str, Stored]:
        def attributes(message: Msg) -> dict[str, str]:
            return {name: value for name, value in message.headers.items() if name not in OWN_HEADERS}

        return {event_id(one): Stored(one.data, attributes(one), None) for one in self.nats.messages()}

    def same_values(self, sent: bytes, found: bytes) -> bool:
        return sent == found

    def held(self) -> dict[str, int]:
        direct = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        with direct.open(f"http://127.0.0.1:{self.monitor}/connz", timeout=20) as response:
            connections = [one for one in json.load(response)["connections"] if one.get("name") == "pushrail"]
        return {"connections": len(connections), "subscriptions": sum(one["subscriptions"] for one in connections)}

    def picky(self, address: tuple[str, int]) -> tuple[dict[str, Any], bytes, bytes]:
        settings, payload = self.too_large(address)
        return settings, b"{}", payload

    def wrong_credential(self) -> dict[str, Any]:
        return {"user": "pushrail", "password": "wrong horse"}

    def missing(self, address: tuple[str, int]) -> dict[str, Any]:
        return {**self.settings(address), "subject": "nowhere.{type}"}

    def too_large(self, address: tuple[str, int]) -> tuple[dict[str, Any], bytes]:
        return {"url": f"nats://{address[0]}:{address[1]}", "subject": "small.{type}"}, b"x" * 2000

    @contextmanager
    def throttled(self) -> Iterator[None]:
        full = replace(documented_stream(), max_bytes=1, discard=DiscardPolicy.NEW)
        self.nats.call(lambda jetstream: jetstream.update_stream(full))
        try:
            yield
        finally:
            self.nats.call(lambda jetstream: jetstream.update_stream(documented_stream()))

    def rotate(self) -> dict[str, Any]:
        self.nats.configure(self.config(f"nkey: {PUBLIC}"))
        self.nats.process.send_signal(signal.SIGHUP)
        self.nats.logs("Reloaded server configuration")
        self.login = {"seed": SEED}
        return self.login
