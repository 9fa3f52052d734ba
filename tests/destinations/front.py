"""A proxy in front of an emulator. It rejects the requests that the real service would reject."""

import http.client
from collections.abc import Callable

from receiver import Answer, Receiver, Request

# Headers that belong to one connection, and are not forwarded.
OWN = {"connection", "content-length", "date", "keep-alive", "server", "transfer-encoding"}


class Front(Receiver):
    """Forwards each request for which `refuse` returns no response."""

    def __init__(self, to: tuple[str, int], refuse: Callable[[Request], Answer | None]) -> None:
        self.to = to
        super().__init__(lambda request: refuse(request) or self.beyond(request))
        self.address = ("127.0.0.1", self.port)

    def beyond(self, request: Request) -> Answer:
        """Returns the emulator's response."""
        connection = http.client.HTTPConnection(*self.to, timeout=20)
        try:
            connection.putrequest(request.method, request.path, skip_host=True, skip_accept_encoding=True)
            for name, value in request.headers.items():
                if name != "connection":
                    connection.putheader(name, value)
            connection.endheaders(request.body)
            response = connection.getresponse()
            headers = {name.lower(): value for name, value in response.getheaders() if name.lower() not in OWN}
            return Answer(response.status, response.read(), headers)
        finally:
            connection.close()
