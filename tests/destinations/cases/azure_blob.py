"""Checks that only apply to Azure Blob Storage."""

from datetime import UTC, datetime, timedelta

from azure.storage.blob import generate_container_sas

from cases.stores import *  # noqa: F403
from cases.stores import deliver, last_detail
from checks import arrived, holds
from product import Product
from promises import EXISTED, TRANSFORM
from targets.azure_blob import Server


def case_a_signed_url(product: Product, server: Server) -> None:
    """A container's SAS URL works as a credential. A replay replaces a blob only if the URL permits writes."""
    end = datetime.now(UTC) + timedelta(hours=1)
    for permission, replaces in [("c", False), ("cw", True)]:
        token = generate_container_sas("acme", "events", server.key, permission=permission, expiry=end)
        credential = {"connection_string": f"http://127.0.0.1:{server.address[1]}/acme/events?{token}"}
        name = product.destination("azure_blob", server.by_id(server.address), credential)
        event = deliver(product, name)
        product.ask("destinations", "update", name, "--transform", TRANSFORM)
        product.replay(name, [event], "--retransform")
        [payload] = arrived(server, [event])[event]
        holds((b"transformed" in payload) == replaces, f"with {permission}, the blob is {payload!r}")
        holds((EXISTED in last_detail(product, name)) != replaces, f"with {permission}: {last_detail(product, name)!r}")
