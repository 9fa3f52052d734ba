#!/usr/bin/python3
"""Runs aiosmtpd, which requires TLS and a login, until stdin closes.

    smtp_server.py PORT DIRECTORY [starttls|implicit]

The server writes its certificate to ca.pem, prints `ready`, and appends each message to messages.jsonl. It rejects
gone@…, and defers late@… once. While the file `hold` exists, it stores messages but does not confirm them.
"""

import asyncio
import email.policy
import json
import logging
import ssl
import subprocess
import sys
import warnings
from pathlib import Path

from aiosmtpd.smtp import SMTP, AuthResult

port, directory, implicit = int(sys.argv[1]), Path(sys.argv[2]), sys.argv[3:] == ["implicit"]


class Handler:
    has_deferred = False

    async def handle_RCPT(self, server, session, envelope, address, options):
        if address.startswith("gone@"):
            return "550 5.1.1 No such user"
        if address.startswith("late@") and not self.has_deferred:
            self.has_deferred = True
            return "451 4.7.1 Try again later"
        envelope.rcpt_tos.append(address)
        return "250 OK"

    async def handle_DATA(self, server, session, envelope):
        message = email.message_from_bytes(envelope.content, policy=email.policy.strict)
        body = message.get_content().replace("\r\n", "\n")
        with (directory / "messages.jsonl").open("a") as file:
            file.write(json.dumps({"to": envelope.rcpt_tos, "headers": dict(message), "body": body}) + "\n")
        while (directory / "hold").exists():
            await asyncio.sleep(0.05)
        return "250 OK"


def authenticate(server, session, envelope, mechanism, login):
    return AuthResult(success=tuple(login) == (b"mailer", b"mail-password"), handled=False)


async def main():
    directory.mkdir(parents=True, exist_ok=True)
    (directory / "messages.jsonl").touch()
    certificate = """openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout key.pem -out ca.pem
        -days 365 -subj /CN=localhost -addext subjectAltName=DNS:localhost,IP:127.0.0.1
        -addext basicConstraints=critical,CA:FALSE"""
    subprocess.run(certificate.split(), cwd=directory, check=True, capture_output=True)
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(directory / "ca.pem", directory / "key.pem")
    # aiosmtpd does not notice implicit TLS.
    options = {"auth_require_tls": False} if implicit else {"tls_context": tls, "require_starttls": True}
    handler = Handler()
    await asyncio.get_running_loop().create_server(
        lambda: SMTP(handler, hostname="localhost", auth_required=True, authenticator=authenticate, **options),
        "127.0.0.1",
        port,
        ssl=tls if implicit else None,
    )
    print("ready", flush=True)
    await asyncio.to_thread(sys.stdin.read)


logging.disable(logging.WARNING)
warnings.simplefilter("ignore")
asyncio.run(main())
