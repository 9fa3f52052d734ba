"""MongoDB: the real server from conda-forge, as a replica set with one member. PyMongo reads what arrived."""

import base64
import json
import re
import secrets
import ssl
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from datetime import UTC, timedelta
from pathlib import Path
from typing import Any

from pymongo import MongoClient
from pymongo.errors import PyMongoError

import page
from certificate import SRV_HOST, certificate
from checks import arrived, holds
from name_server import name_server
from ports import free_ports
from product import Failed, Product, eventually, started
from target import Stored, Target, conda
from targets.postgres import with_us


class ReplicaSet:
    """A replica set whose only member has the name `host`."""

    def __init__(self, programs: Path, folder: Path, host: str) -> None:
        self.programs = programs
        self.folder = folder
        self.port = free_ports(1)[0]
        self.hosts = {"127.0.0.1", host}
        self.password = secrets.token_hex()
        (folder / "data").mkdir(parents=True)
        (folder / "members").write_text(secrets.token_hex())
        (folder / "members").chmod(0o400)
        self.up()
        # Until the first user exists, MongoDB lets a local client initiate the replica set and create that user.
        first: MongoClient[dict[str, Any]] = self.client()
        members = [{"_id": 0, "host": f"{host}:{self.port}"}]
        soon = {"electionTimeoutMillis": 1000}
        first.admin.command("replSetInitiate", {"_id": "rs0", "members": members, "settings": soon})
        eventually("MongoDB accepts writes", lambda: bool(first.admin.command("hello")["isWritablePrimary"]))
        first.admin.command("createUser", "root", pwd=self.password, roles=["root"])
        first.close()
        self.root = self.client(username="root", password=self.password)

    def client(self, **options: Any) -> MongoClient[dict[str, Any]]:
        return MongoClient("127.0.0.1", self.port, directConnection=True, **options)

    def up(self) -> None:
        options = {
            "dbpath": self.folder / "data",
            "port": self.port,
            "bind_ip": ",".join(sorted(self.hosts)),
            "replSet": "rs0",
            "keyFile": self.folder / "members",
            "tlsMode": "preferTLS",
            "tlsCertificateKeyFile": certificate(),
            "tlsCAFile": certificate(),
            "setParameter": "enableTestCommands=1",
            "wiredTigerCacheSizeGB": 0.25,
        }
        command = [str(self.programs / "mongod"), "--nounixsocket", "--tlsAllowConnectionsWithoutCertificates"]
        command += [f"--{name}={value}" for name, value in options.items()]
        with open(self.folder / "log", "ab") as log:
            self.process = subprocess.Popen(with_us(command), stdout=log, stderr=log)
        client = self.client()
        eventually("MongoDB responds", lambda: responds(client))
        client.close()

    def down(self) -> None:
        self.process.kill()
        self.process.wait()


def responds(client: MongoClient[dict[str, Any]]) -> bool:
    """Whether the server is up."""
    try:
        return bool(client.admin.command("hello"))
    except PyMongoError:
        return False


def payload_of(document: dict[str, Any]) -> bytes:
    """Rebuilds a document's payload. Only integers are expected as Decimal128."""
    if "payload_base64" in document:
        return base64.b64decode(document["payload_base64"])
    if isinstance(document["payload"], str):
        return document["payload"].encode()
    return json.dumps(document["payload"], default=lambda decimal: int(str(decimal))).encode()


def fails_with(product: Product, destination: str, reason: str) -> None:
    """Waits for a failed attempt whose detail contains `reason`."""

    def has_failed() -> bool:
        return any(attempt["failure"] and reason in attempt["detail"] for attempt in product.attempts(destination))

    try:
        eventually(f"an attempt fails with `{reason}`", has_failed)
    except Failed as failed:
        raise Failed(f"{failed}; {product.why(destination)}") from failed


class Server(Target):
    kind = "mongodb"
    keeps_first_copy = True
    time_step = timedelta(milliseconds=1)
    reads_in_order = True

    def __init__(self, folder: Path, cache: Path) -> None:
        self.programs = conda(cache, "mongodb")
        self.folder = folder
        self.password = "correct horse"
        self.set = ReplicaSet(self.programs, folder / "one", "127.0.0.1")
        self.sets = [self.set]
        self.address = ("127.0.0.1", self.set.port)
        shop = self.set.root.shop
        for command in re.findall(r"runCommand\((.*?)\)", page.block(self.kind, "createUser"), flags=re.DOTALL):
            shop.command(json.loads(command))
        shop.picky.create_index("payload.voucher", unique=True, partialFilterExpression={"payload.voucher": "used"})
        shop.picky.insert_one({"_id": "other", "payload": {"voucher": "used"}})
        shop.large.create_index([("payload.places", "2dsphere"), ("payload.tags", 1)])

    def stop(self) -> None:
        for one in self.sets:
            one.down()

    def settings(self, address: tuple[str, int]) -> dict[str, Any]:
        # Use a direct connection if the address is a proxy. With `replicaSet`, the driver would bypass the proxy and
        # connect to the address that the replica set advertises.
        way = "replicaSet=rs0" if address == self.address else "directConnection=true"
        url = f"mongodb://{address[0]}:{address[1]}/shop?{way}&tls=true"
        return {"url": url, "collection": "events"}

    def credential(self) -> dict[str, Any]:
        return {"user": "pushrail", "password": self.password}

    def arrived(self) -> dict[str, list[bytes]]:
        return {document["_id"]: [payload_of(document)] for document in self.set.root.shop.events.find()}

    def layouts(self, address: tuple[str, int]) -> list[dict[str, Any]]:
        return [{**self.settings(address), "payload": form} for form in ("document", "text")]

    def stored(self) -> dict[str, Stored]:
        return {
            found["_id"]: Stored(payload_of(found), found.get("attributes", {}), found["time"].replace(tzinfo=UTC))
            for found in self.set.root.shop.events.find()
        }

    def held(self) -> dict[str, int]:
        # Count running inserts. The server keeps a connection open while its insert runs, even if Pushrail has closed
        # it.
        inserts = {"appName": "pushrail", "command.insert": {"$exists": True}}
        running = self.set.root.admin.aggregate([{"$currentOp": {"allUsers": True}}, {"$match": inserts}])
        return {"operations": len(list(running))}

    @contextmanager
    def stalled(self) -> Iterator[None]:
        self.set.root.admin.command("fsync", lock=True)
        try:
            yield
        finally:
            self.set.root.admin.command("fsyncUnlock")

    def listed(self, addresses: list[tuple[str, int]]) -> dict[str, Any]:
        hosts = ",".join(f"{host}:{port}" for host, port in addresses)
        return {"url": f"mongodb://{hosts}/shop?replicaSet=rs0&tls=true", "collection": "events"}

    def same(self, sent: bytes, found: bytes) -> bool:
        try:
            return bool(json.loads(sent) == json.loads(found))
        except ValueError:
            return sent == found

    def picky(self, address: tuple[str, int]) -> tuple[dict[str, Any], bytes, bytes]:
        # The collection `picky` has a unique index on the voucher, and already holds a document with the voucher
        # `used`.
        url = f"mongodb://{address[0]}:{address[1]}/shop"
        return {"url": url, "collection": "picky"}, b'{"voucher":"new"}', b'{"voucher":"used"}'

    def wrong_credential(self) -> dict[str, Any]:
        return {"user": "pushrail", "password": "wrong"}

    def missing(self, address: tuple[str, int]) -> dict[str, Any]:
        self.set.root.shop.command("create", "view", viewOn="events")
        url = f"mongodb://{address[0]}:{address[1]}/shop?tls=true&tlsAllowInvalidCertificates=true"
        return {"url": url, "collection": "view"}

    def too_large(self, address: tuple[str, int]) -> tuple[dict[str, Any], bytes]:
        # No event can exceed MongoDB's document size limit, but an event can create too many index entries. This
        # payload creates an index entry for each pair of a place and a tag.
        places = {"type": "MultiPoint", "coordinates": [[place * 8, place * 4] for place in range(20)]}
        payload = {"places": places, "tags": [*range(20_000)]}
        return {**self.settings(address), "collection": "large"}, json.dumps(payload).encode()

    @contextmanager
    def failing(self, commands: list[str], code: int, labels: list[str]) -> Iterator[None]:
        """Until the block exits, the server fails these commands from Pushrail with this code and these labels."""
        failure = {"failCommands": commands, "errorCode": code, "errorLabels": labels, "appName": "pushrail"}
        self.set.root.admin.command("configureFailPoint", "failCommand", mode="alwaysOn", data=failure)
        try:
            yield
        finally:
            self.set.root.admin.command("configureFailPoint", "failCommand", mode="off")

    @contextmanager
    def throttled(self) -> Iterator[None]:
        # Error 462 is the response of a server that has reached its request rate limit.
        with self.failing(["insert"], 462, ["SystemOverloadedError"]):
            yield

    def down(self) -> None:
        self.set.down()

    def up(self) -> None:
        self.set.up()

    def rotate(self) -> dict[str, Any]:
        self.password = "battery staple"
        self.set.root.shop.command("updateUser", "pushrail", pwd=self.password)
        return self.credential()

    def names_another(self, host: str) -> dict[str, Any]:
        other = ReplicaSet(self.programs, self.folder / "two", host)
        self.sets.append(other)
        return {"url": f"mongodb://127.0.0.1:{other.port}/shop?replicaSet=rs0", "collection": "events"}

    def check_srv(self, product: Product) -> None:
        # Create the user outside the URL's database, so that the login succeeds only with the TXT record's
        # `authSource`.
        credential = {"user": "discovered", "password": secrets.token_hex()}
        roles = [{"role": "readWrite", "db": "shop"}]
        self.set.root.accounts.command("createUser", credential["user"], pwd=credential["password"], roles=roles)
        options = "authSource=accounts&replicaSet=rs0"
        outside = "db.elsewhere.test"
        clusters = {
            "good": (SRV_HOST, options),
            "other-set": (SRV_HOST, "authSource=accounts&replicaSet=rs1"),
            "oidc": (SRV_HOST, f"{options}&authMechanism=MONGODB-OIDC"),
            "outside": (outside, options),
        }
        records = [f"--host-record={SRV_HOST},{outside},127.0.0.1"]
        for cluster, (host, text) in clusters.items():
            records.append(f"--srv-host=_mongodb._tcp.{cluster}.pushrail.test,{host},{self.set.port}")
            records.append(f"--txt-record={cluster}.pushrail.test,{text}")
        # Take only the certificate from the file. The file also has the private key, which a destination does not need.
        pem = "".join(certificate().read_text().partition(ssl.PEM_FOOTER)[:2])
        overrides = {
            # This node trusts the server only through a destination's `ca_certificate`.
            "PUSHRAIL_EGRESS__CA_FILE": "",
            # The driver searches for a usable server for half of the attempt timeout before the attempt fails.
            "PUSHRAIL_DELIVERY__ATTEMPT_TIMEOUT": "4s",
        }
        payload = b'{"order":17}'
        with name_server(records) as prefix, started(product.binary, prefix, overrides) as node:

            def publish(cluster: str, **settings: str) -> tuple[str, list[str]]:
                url = f"mongodb+srv://{cluster}.pushrail.test/shop"
                name = node.destination(self.kind, {"url": url, "collection": "events", **settings}, credential)
                return name, node.publish(name, [payload])

            # Publish first to the destinations that must fail, so that their timeouts run concurrently.
            rejected = {
                f"{SRV_HOST}: invalid peer certificate": publish("good"),
                "Set Name: rs1": publish("other-set", ca_certificate=pem),
                "the TXT record of oidc.pushrail.test may set only": publish("oidc", ca_certificate=pem),
                f"names {outside}:{self.set.port}, which is not in": publish("outside", ca_certificate=pem),
            }
            name, events = publish("good", ca_certificate=pem)
            node.delivered(name, events)
            for reason, (name, _) in rejected.items():
                fails_with(node, name, reason)
            found = arrived(self, events)
            holds(self.same(payload, found[events[0]][0]), f"{found[events[0]][0]!r} arrived")
            holds(not any(event in found for _, [event] in rejected.values()), "an event of a failed attempt arrived")
