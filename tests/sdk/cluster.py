"""Runs three nodes that require API keys, and HTTP servers on loopback, for the SDKs' tests."""

import base64
import json
import os
import random
import secrets
import ssl
import subprocess
import tempfile
import threading
import time
import urllib.request
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any, TypeVar

PATIENCE_SECONDS = 60
# The tests' ports are below those of the sandbox and of the other test suites.
PORTS = range(6100, 7000)

T = TypeVar("T")


def eventually(what: str, check: Callable[[], T | None]) -> T:
    """Repeats a check until it returns a true value. A failed request counts as a false value."""
    deadline = time.monotonic() + PATIENCE_SECONDS
    failure = None
    while time.monotonic() < deadline:
        try:
            if result := check():
                return result
        except OSError as error:
            failure = error
        time.sleep(0.05)
    raise AssertionError(f"timed out waiting until {what}") from failure


class Handler(BaseHTTPRequestHandler):
    """A request handler that logs nothing."""

    def log_message(self, format: str, *args: Any) -> None:
        pass

    def body(self) -> bytes:
        return self.rfile.read(int(self.headers.get("Content-Length", 0)))


class Server(ThreadingHTTPServer):
    """An HTTP server whose backlog is long enough for concurrent deliveries."""

    request_queue_size = 256
    tls: ssl.SSLContext | None = None

    def finish_request(self, request: Any, client_address: Any) -> None:
        if not self.tls:
            super().finish_request(request, client_address)
            return
        with suppress(OSError):
            with suppress(ssl.SSLError), self.tls.wrap_socket(request.dup(), server_side=True) as secured:
                super().finish_request(secured, client_address)
                return
            # Closing with unread data would reset the connection, and the client could miss the handshake's alert.
            while request.recv(65536):
                pass

    @property
    def address(self) -> str:
        return f"127.0.0.1:{self.server_port}"


def bind(handler: type[Handler]) -> Server:
    """Opens a server on a free port."""
    return eventually("a port is free", lambda: Server(("127.0.0.1", random.choice(PORTS)), handler))


@contextmanager
def serve(handler: type[Handler], tls: ssl.SSLContext | None = None) -> Iterator[Server]:
    """Serves requests in the background."""
    with bind(handler) as server:
        server.tls = tls
        threading.Thread(target=server.serve_forever, args=[0.02], daemon=True).start()
        try:
            yield server
        finally:
            server.shutdown()


def create_certificate(folder: Path, number: int, host: str = "127.0.0.1") -> ssl.SSLContext:
    """Signs a certificate with the folder's certificate authority, and returns the context of a server that uses it."""
    command = [os.environ["PUSHRAIL"], "certs", f"--out={folder}", f"--node={number}={host}"]
    subprocess.run(command, check=True, capture_output=True)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(folder / f"node-{number}.crt", folder / f"node-{number}.key")
    return context


class Cluster:
    """Three nodes. `http` maps the ID of each running node to its HTTP address, and `key` is an administrator's key."""

    def __init__(self, folder: Path, has_tls: bool) -> None:
        self.ca_file = folder / "certs/ca.crt"
        self.server_tls = create_certificate(self.ca_file.parent, 1) if has_tls else None
        self.client_tls = ssl.create_default_context(cafile=self.ca_file) if has_tls else None
        if self.client_tls:
            # This is the default since Python 3.13.
            self.client_tls.verify_flags |= ssl.VERIFY_X509_STRICT
        self.key = secrets.token_hex(24)
        self.http: dict[int, str] = {}
        self.grpc: dict[int, str] = {}
        self.logs: dict[int, Path] = {}
        self._processes: dict[int, subprocess.Popen[bytes]] = {}

    def url(self, node: int) -> str:
        return f"{'https' if self.server_tls else 'http'}://{self.http[node]}"

    def trust_variables(self) -> dict[str, str]:
        """Returns the environment variables with which all SDKs trust the cluster's certificate authority."""
        return dict.fromkeys(("SSL_CERT_FILE", "NODE_EXTRA_CA_CERTS"), str(self.ca_file))

    def api(self, path: str, body: object = None) -> Any:
        """Calls the API on any running node, without an SDK."""
        request = urllib.request.Request(
            f"{self.url(next(iter(self.http)))}/v1/{path}",
            None if body is None else json.dumps(body).encode(),
            {"Authorization": f"Bearer {self.key}", "Content-Type": "application/json"},
        )
        with urllib.request.urlopen(request, timeout=10, context=self.client_tls) as response:
            return json.load(response)

    def leader(self) -> int:
        return int(eventually("there is a leader", lambda: self.api("cluster")["leader_node"]))

    def kill(self, node: int) -> None:
        del self.http[node]
        self._processes[node].kill()
        self._processes[node].wait()

    def stop(self, node: int) -> int:
        """Stops a node gracefully, and returns its exit code."""
        self._processes[node].terminate()
        code = self._processes[node].wait(PATIENCE_SECONDS / 2)
        del self.http[node]
        return code

    def _start(self, folder: Path, variables: dict[int, dict[str, str]]) -> None:
        (folder / "first-key").write_text(self.key)
        (folder / "key-ring").touch(0o600)
        (folder / "key-ring").write_text(f"test:{base64.b64encode(secrets.token_bytes(32)).decode()}\n")
        with ExitStack() as held:
            free = [held.enter_context(bind(Handler)).address for _ in range(9)]
        members = []
        level = "info" if variables else "error"
        for node in (1, 2, 3):
            client, peer, http = free.pop(), free.pop(), free.pop()
            command = [
                # The nodes exit with this process, even if it is killed.
                *("setpriv", "--pdeathsig", "KILL", os.environ["PUSHRAIL"], "serve"),
                *(f"--node-id={node}", f"--data-dir={folder}/{node}"),
                *(f"--listen={client}", f"--peer-listen={peer}", f"--http-listen={http}"),
                *("--set=auth.required=on", f"--set=auth.bootstrap_key_file={folder}/first-key"),
                f"--set=credentials.keys_file={folder}/key-ring",
                *("--set=delivery.allowed_networks=127.0.0.0/8", f"--set=log.level={level}"),
            ]
            if self.server_tls:
                command.append(f"--set=tls.certificate_file={folder}/certs/node-1.crt")
                command.append(f"--set=tls.key_file={folder}/certs/node-1.key")
            environment = {"PATH": os.environ["PATH"], **variables.get(node, {})}
            self.logs[node] = folder / f"{node}.log"
            with self.logs[node].open("wb") as log:
                self._processes[node] = subprocess.Popen(
                    command, env=environment, stdout=subprocess.DEVNULL, stderr=log if variables else None
                )
            self.http[node], self.grpc[node] = http, client
            members.append({"node": node, "client": client, "peer": peer, "http": http})
        eventually("the cluster is formed", lambda: self.api("cluster:init", {"members": members}))
        eventually("all nodes are ready", lambda: all(map(self._is_ready, self.http)))

    def _is_ready(self, node: int) -> bool:
        with urllib.request.urlopen(f"{self.url(node)}/readyz", timeout=10, context=self.client_tls):
            return True


@contextmanager
def three_nodes(variables: dict[int, dict[str, str]] | None = None, has_tls: bool = False) -> Iterator[Cluster]:
    """Starts a cluster from the binary that the variable PUSHRAIL names.

    `variables` are the nodes' environment variables. If they are given, the nodes write their logs to `logs`.
    """
    with tempfile.TemporaryDirectory() as folder:
        cluster = Cluster(Path(folder), has_tls)
        try:
            cluster._start(Path(folder), variables or {})
            yield cluster
        finally:
            for node in list(cluster.http):
                cluster.kill(node)
