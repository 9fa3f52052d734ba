"""An HTTP server that records its requests. It serves as a webhook receiver, or as a stand-in for a hosted service."""

import socket
import threading
from collections.abc import Callable
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import NamedTuple

from ports import free_ports


class Request(NamedTuple):
    """A request, with header names in lower case."""

    method: str
    path: str
    headers: dict[str, str]
    body: bytes


class Answer(NamedTuple):
    """A response."""

    status: int
    body: bytes = b""
    headers: dict[str, str] = {}


class Receiver:
    """Responds through a callback, and can stop and restart on the same port."""

    def __init__(self, answer: Callable[[Request], Answer]) -> None:
        self.port = free_ports(1)[0]
        self.answer = answer
        self.requests: list[Request] = []
        self._server: ThreadingHTTPServer | None = None
        self._connections: list[socket.socket] = []
        self.up()

    def up(self) -> None:
        """Starts listening."""
        outer = self

        class Handler(BaseHTTPRequestHandler):
            protocol_version = "HTTP/1.1"
            # The headers and the body are written separately. With Nagle's algorithm, the body would wait 40 ms for a
            # TCP acknowledgement.
            disable_nagle_algorithm = True

            def handle_one(self) -> None:
                body = self.rfile.read(int(self.headers.get("content-length") or 0))
                headers = {name.lower(): value for name, value in self.headers.items()}
                request = Request(self.command, self.path, headers, body)
                response = outer.answer(request)
                outer.requests.append(request)
                self.send_response(response.status)
                for name, value in response.headers.items():
                    self.send_header(name, value)
                self.send_header("content-length", str(len(response.body)))
                self.end_headers()
                if self.command != "HEAD":
                    self.wfile.write(response.body)

            do_POST = do_GET = do_PUT = do_HEAD = handle_one  # noqa: N815

            def log_message(self, format: str, *args: object) -> None:
                """Suppresses the access log."""

        class Server(ThreadingHTTPServer):
            daemon_threads = True
            allow_reuse_address = True
            # With the default listen backlog of 5, concurrent connection attempts are dropped and can time out.
            request_queue_size = 128

            def get_request(self) -> tuple[socket.socket, object]:
                connection, address = super().get_request()
                outer._connections.append(connection)
                return connection, address

            def handle_error(self, request: object, client_address: object) -> None:
                """Ignores errors, because some checks break connections on purpose."""

        self._server = Server(("127.0.0.1", self.port), Handler)
        threading.Thread(target=self._server.serve_forever, daemon=True).start()

    def down(self) -> None:
        """Stops listening and closes all connections."""
        if self._server:
            self._server.shutdown()
            self._server.server_close()
            self._server = None
        for connection in self._connections:
            try:
                connection.shutdown(socket.SHUT_RDWR)
            except OSError:
                pass
        self._connections.clear()
