"""A TCP proxy between Pushrail and a server. It counts connections, and can drop or delay responses."""

import socket
import threading
from collections.abc import Iterator
from contextlib import contextmanager

from ports import free_ports


class Gate:
    """Forwards bytes unchanged in both directions."""

    def __init__(self, to: tuple[str, int]) -> None:
        self.to = to
        self.port = free_ports(1)[0]
        self._losses = 0
        self.lost = 0
        # The number of connections that Pushrail has not closed.
        self.open = 0
        self._stalls = False
        self._lock = threading.Lock()
        self._listener = socket.create_server(("127.0.0.1", self.port))
        threading.Thread(target=self._serve, daemon=True).start()

    def lose_answers(self, count: int) -> None:
        """Drops the next `count` responses, and closes their connections instead."""
        with self._lock:
            self._losses = count

    @contextmanager
    def stalled(self) -> Iterator[None]:
        """Until the block exits, a connection on which the server responds stops forwarding responses permanently."""
        self._stalls = True
        try:
            yield
        finally:
            self._stalls = False

    def close(self) -> None:
        """Stops accepting connections."""
        self._listener.close()

    def _serve(self) -> None:
        while True:
            try:
                near, _ = self._listener.accept()
                far = socket.create_connection(self.to)
            except OSError:
                if self._listener.fileno() < 0:
                    return
                continue
            for end in (near, far):
                end.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            with self._lock:
                self.open += 1
            for source, sink, is_answer in [(near, far, False), (far, near, True)]:
                threading.Thread(target=self._pass, args=(source, sink, is_answer), daemon=True).start()

    def _pass(self, source: socket.socket, sink: socket.socket, is_answer: bool) -> None:
        silent = False
        try:
            while data := source.recv(65_536):
                silent = silent or (is_answer and self._stalls)
                if silent:
                    continue
                with self._lock:
                    loses = is_answer and self._losses > 0
                    self._losses -= loses
                    self.lost += loses
                if loses:
                    break
                sink.sendall(data)
        except OSError:
            pass
        with self._lock:
            self.open -= not is_answer
        for end in (source, sink):
            try:
                end.shutdown(socket.SHUT_RDWR)
            except OSError:
                pass
            end.close()
