"""Has Schemathesis read a node's /openapi.json, and send what the document allows and what it forbids.

It creates destinations, so it runs where no network is but its own loopback. Arguments: the `pushrail` binary, and
for how many seconds to go on.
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
    """Turns on the loopback of this network, and makes sure that there is nothing else."""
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
            # Hypothesis parses source text, which fails now and then in Python 3.11 when two threads do it at once.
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
