"""Finds free ports for test servers.

The ports are below the kernel's ephemeral range, so a client that polls a port cannot connect to itself.
"""

import random
import socket
import threading

# The ports returned so far. None is returned twice, because its server may not have bound it yet.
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
