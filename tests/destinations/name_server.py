"""A real DNS server, dnsmasq, for a node that has its own resolv.conf."""

import random
import socket
import subprocess
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from product import Failed, eventually
from target import Missing, program
from targets.postgres import with_us


@contextmanager
def name_server(records: list[str]) -> Iterator[list[str]]:
    """Serves these records, given as dnsmasq options, and forwards no query.

    Yields a command prefix that runs a program with this server as its only name server. The program gets a private
    mount namespace, so the machine's /etc/resolv.conf does not change.
    """
    dnsmasq = program("dnsmasq", "usr/sbin")
    # resolv.conf cannot name a port, so each run uses port 53 of its own loopback address.
    address = f"127.53.{random.randrange(256)}.{random.randrange(1, 255)}"
    with socket.socket(type=socket.SOCK_DGRAM) as probe:
        try:
            probe.bind((address, 53))
        except OSError as error:
            raise Missing(f"cannot listen on {address}:53: {error}") from error
    with tempfile.TemporaryDirectory() as folder:
        resolv_conf, log = Path(folder, "resolv.conf"), Path(folder, "log")
        resolv_conf.write_text(f"nameserver {address}\n")
        script = 'mount --no-mtab --bind "$0" /etc/resolv.conf && exec "$@"'
        prefix = [program("unshare"), "--mount", "--propagation", "private", "sh", "-c", script, str(resolv_conf)]
        tried = subprocess.run([*prefix, "true"], capture_output=True, text=True, check=False)
        if tried.returncode != 0:
            raise Missing(f"cannot mount a private resolv.conf: {tried.stderr.strip()}")
        # With --no-daemon, dnsmasq does not switch users. Switching would clear the parent-death signal, which stops
        # dnsmasq when this process exits.
        command = [
            dnsmasq, "--no-daemon", "--conf-file=/dev/null", "--no-resolv", "--no-hosts", "--local=/test/",
            "--bind-interfaces", f"--listen-address={address}", *records,
        ]  # fmt: skip
        with log.open("wb") as output:
            process = subprocess.Popen(with_us(command), stdout=output, stderr=output)

        def listens() -> bool:
            if process.poll() is not None:
                raise Failed(f"dnsmasq exited: {log.read_text().strip()}")
            with socket.socket() as client:
                return client.connect_ex((address, 53)) == 0

        try:
            eventually("dnsmasq listens", listens)
            yield prefix
        finally:
            process.kill()
            process.wait()
