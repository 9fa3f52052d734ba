"""Checks that only apply to S3. A proxy imitates the stores that differ from MinIO."""

from cases.stores import *  # noqa: F403
from cases.stores import deliver
from checks import arrived, holds
from objects import Store
from product import Product
from receiver import Answer, Request
from targets.s3 import refusal


def case_a_store_without_conditional_uploads(product: Product, server: Store) -> None:
    """Checks that Pushrail stops sending `If-None-Match` once a store rejects it, as Backblaze and Alibaba do."""
    for status in [501, 400]:
        rejected: list[Request] = []

        def respond(request: Request, status: int = status, rejected: list[Request] = rejected) -> Answer | None:
            if not server.is_conditional(request):
                return None
            rejected.append(request)
            return refusal(status, "NotImplemented")

        name = product.destination("s3", server.settings(server.address), server.credential())
        with server.responding(respond):
            events = [deliver(product, name) for _ in range(2)]
        holds(not product.failures(name), product.why(name))
        holds(len(rejected) == 1, f"{len(rejected)} conditional uploads")
        arrived(server, events)


def case_a_locked_bucket_needs_a_checksum(product: Product, server: Store) -> None:
    """The proxy requires `Content-MD5`, and MinIO verifies it."""
    missing = refusal(400, "InvalidRequest", "Content-MD5 HTTP header is required for Put Object requests")
    name = product.destination("s3", server.settings(server.address), server.credential())
    with server.responding(lambda request: None if "content-md5" in request.headers else missing):
        deliver(product, name)


def case_a_kms_key(product: Product, server: Store) -> None:
    """Each upload names the configured KMS key."""
    key = "arn:aws:kms:eu-central-1:123456789012:key/1234abcd"
    name = product.destination("s3", {**server.settings(server.address), "kms_key_id": key}, server.credential())
    wanted = {"x-amz-server-side-encryption": "aws:kms", "x-amz-server-side-encryption-aws-kms-key-id": key}
    with server.responding(lambda request: Answer(200 if wanted.items() <= request.headers.items() else 403)):
        deliver(product, name)
