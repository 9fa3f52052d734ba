"""Finds free ports below the kernel's ephemeral range, so that a client waiting for one cannot connect to itself."""

import random
import socket
import threading

# Each port is given out once, because a server may not have bound its port yet.
_given: set[int] = set()
_lock = threading.Lock()


def free_ports(count: int) -> list[int]:
    """Returns `count` ports that are not in use."""
    found: list[int] = []
    while len(found) < count:
        port = random.randrange(21_000, 32_000)
        with socket.socket() as probe:
            probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            try:
                probe.bind(("127.0.0.1", port))
            except OSError:
                continue
        with _lock:
            if port not in _given:
                _given.add(port)
                found.append(port)
    return found
