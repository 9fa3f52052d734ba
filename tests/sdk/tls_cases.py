"""The TLS mistakes that every SDK must handle alike, and the servers that make them."""

import ssl
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from typing import TypedDict

from cluster import Cluster, Handler, create_certificate, serve


class Failure(TypedDict):
    """A list of servers with which a publish fails long before its timeout. `message` is a regular expression."""

    servers: str
    reason: str
    accepted: str
    message: str


class Cases(TypedDict):
    """The cases for a client that trusts the cluster. With each of `failovers`, even a write without a key succeeds."""

    failures: list[Failure]
    failovers: list[str]


class ClosesHandshake(Handler):
    def handle(self) -> None:
        self.connection.recv(65536)


class PlainText(Handler):
    def handle(self) -> None:
        self.connection.recv(65536)
        self.wfile.write(b"HTTP/1.1 400 Bad Request\r\n\r\n")


class MovesToTls(Handler):
    """Loses the response to a request, and then requires TLS, like a node that restarts with a certificate."""

    seen: set[bytes] = set()

    def do_POST(self) -> None:
        if (body := self.body()) in self.seen:
            self.send_response(503)
            self.end_headers()
            self.wfile.write(b'{"reason": "TLS_REQUIRED", "detail": "this port requires TLS", "accepted": "no"}')
        self.seen.add(body)


class TlsProxy(Handler):
    """Responds to a plain request like the TLS port of the proxy that the path starts with."""

    pages = {
        "nginx": b"<html>\r\n<head><title>400 The plain HTTP request was sent to HTTPS port</title></head>",
        "apache": b" " * 250 + b"Reason: You're speaking plain HTTP to an SSL-enabled server port.<br />",
        "go": b"Client sent an HTTP request to an HTTPS server.\n",
    }

    def do_POST(self) -> None:
        self.body()
        self.send_response(400)
        self.end_headers()
        self.wfile.write(self.pages[self.path.split("/")[1]])


@contextmanager
def tls_cases(cluster: Cluster) -> Iterator[Cases]:
    with ExitStack() as stack:

        def start(handler: type[Handler], tls: ssl.SSLContext | None = None, scheme: str = "https") -> str:
            return f"{scheme}://{stack.enter_context(serve(handler, tls)).address}"

        trusted = cluster.ca_file.parent
        mutual = create_certificate(trusted, 2)
        mutual.verify_mode = ssl.CERT_REQUIRED
        untrusted = start(Handler, create_certificate(trusted / "other", 1))
        misnamed = start(Handler, create_certificate(trusted, 3, "127.0.0.2"))
        proxy = start(TlsProxy, scheme="http")
        proxies = ",".join(f"{proxy}/{name}" for name in TlsProxy.pages)
        failures = [
            (proxies, "TLS_REQUIRED", "no", "use https://"),
            (f"{untrusted},{untrusted}", "UNREACHABLE", "no", "to trust a private certificate authority"),
            (misnamed, "UNREACHABLE", "no", r"^TLS with .* failed: .*127\.0\.0\.1"),
            (start(PlainText), "UNREACHABLE", "no", "use http://"),
            (start(Handler, mutual), "UNREACHABLE", "no", "^TLS with .*(certificate|handshake failure)"),
            (",".join(cluster.http.values()), "TLS_REQUIRED", "no", "use https://"),
            (f"{start(MovesToTls, scheme='http')},{untrusted}", "TLS_REQUIRED", "unknown", "requires TLS"),
        ]
        # With TLS 1.3, the alert arrives after the handshake, and some clients report only a closed connection.
        mutual.maximum_version = ssl.TLSVersion.TLSv1_2
        yield {
            "failures": [
                {"servers": servers, "reason": reason, "accepted": accepted, "message": message}
                for servers, reason, accepted, message in failures
            ],
            "failovers": [
                f"{bad},{cluster.url(2)}" for bad in (untrusted, cluster.http[1], start(ClosesHandshake), proxies)
            ],
        }
