"""Creates a certificate that the node trusts, for destination types that verify their server's certificate."""

import contextlib
import os
import subprocess
import tempfile
import zlib
from pathlib import Path

# The host name that the tests' DNS SRV records point to.
SRV_HOST = "db.pushrail.test"
NAMES = f"IP:127.0.0.1,DNS:localhost,DNS:{SRV_HOST}"


def certificate() -> Path:
    """Returns a file with the certificate for `NAMES` and its key. It is cached until the names change."""
    made = Path(os.environ["DESTINATIONS_CACHE"], f"certificate-{zlib.crc32(NAMES.encode()):08x}.pem")
    if made.exists():
        return made
    made.parent.mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory(dir=made.parent) as folder:
        key, own = Path(folder, "key"), Path(folder, "certificate")
        command = ["openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-days", "3650"]
        names = ["-subj", "/CN=127.0.0.1", "-addext", f"subjectAltName={NAMES}"]
        subprocess.run([*command, *names, "-keyout", key, "-out", own], check=True, capture_output=True)
        own.write_text(own.read_text() + key.read_text())
        # Never replace the file of another thread, whose node may already trust it.
        with contextlib.suppress(FileExistsError):
            made.hardlink_to(own)
    return made
