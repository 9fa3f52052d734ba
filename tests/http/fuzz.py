"""Fuzzes the HTTP API: Schemathesis reads a node's /openapi.json, and sends both valid and invalid requests.

The requests create destinations, so this script must run in a network namespace that has only a loopback interface. The
arguments are the `pushrail` binary and the duration in seconds.
"""

import fcntl
import json
import os
import signal
import socket
import struct
import subprocess
import sys
import tempfile
from pathlib import Path

CHECKS = [
    "not_a_server_error",
    "status_code_conformance",
    "content_type_conformance",
    "response_headers_conformance",
    "response_schema_conformance",
    "unsupported_method",
    "allow_header_conformance",
]


def be_alone() -> None:
    """Exits if there is any network interface other than loopback, and otherwise brings loopback up."""
    others = [name for _, name in socket.if_nameindex() if name != "lo"]
    if others:
        sys.exit(f"this network has {', '.join(others)}: run this where there is nothing but loopback")
    up = 1  # IFF_UP
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as any_socket:
        fcntl.ioctl(any_socket, 0x8914, struct.pack("16sH22x", b"lo", up))  # SIOCSIFFLAGS


def main(pushrail: str, seconds: str) -> int:
    """Returns the exit code of Schemathesis."""
    be_alone()
    here = Path(__file__).parent
    command = [pushrail, "sandbox", "--output", "json"]
    sandbox = subprocess.Popen(command, stdout=subprocess.PIPE, text=True)
    try:
        assert sandbox.stdout
        address = json.loads(sandbox.stdout.readline())["http"][0]
        fuzzer = [
            str(Path(sys.executable).with_name("st")),
            *("run", f"http://{address}/openapi.json", "--no-color", "--warnings", "off"),
            *("--checks", ",".join(CHECKS), "--continue-on-failure", "--max-failures", "20"),
            *("--seed", "1", "--generation-database", "none", "--max-time", seconds),
            # Use one worker. Hypothesis parses source code, which sometimes fails in Python 3.11 when two threads do so
            # at once.
            *("--workers", "1"),
        ]
        environment = os.environ | {"SCHEMATHESIS_HOOKS": "hooks", "PYTHONPATH": str(here)}
        code = subprocess.run(fuzzer, env=environment, cwd=tempfile.gettempdir(), check=False).returncode
        return code if sandbox.poll() is None else sys.exit("the nodes have ended")
    finally:
        sandbox.send_signal(signal.SIGINT)
        sandbox.wait()


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
