"""Free ports below those that the kernel gives to outgoing connections.

A program that waits for one of them cannot meet itself.
"""

import random
import socket
import threading

# Each port is given out once, because a server may not have bound its port yet.
_given: set[int] = set()
_lock = threading.Lock()


def free_ports(count: int) -> list[int]:
    """So many ports on which nobody listens."""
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
