"""Checks that only apply to webhooks."""

from collections.abc import Callable

from checks import holds
from product import Product, eventually
from receiver import Answer, Receiver, Request
from targets.webhook import Server


def is_retried(product: Product, server: Server, outage: Callable[[Request], Answer]) -> None:
    """Checks that an event is delivered once the token endpoint recovers from this outage."""
    provider = Receiver(outage)
    try:
        settings = {**server.settings(server.address), "token_url": f"http://127.0.0.1:{provider.port}/token"}
        credential = {**server.credential(), "client_id": "pushrail", "client_secret": "kq2Vr8sWbN"}
        name = product.destination(server.kind, settings, credential)
        events = product.publish(name, [b"{}"])
        eventually("an attempt fails", lambda: bool(product.failures(name)))
        holds("auth" not in product.causes(name), product.why(name))
        provider.answer = lambda _: Answer(200, b'{"access_token":"fresh"}')
        product.delivered(name, events)
    finally:
        provider.down()


def case_a_token_endpoint_that_is_unavailable_is_retried(product: Product, server: Server) -> None:
    is_retried(product, server, lambda _: Answer(408))
    is_retried(product, server, lambda _: Answer(400, b'{"error":"temporarily_unavailable"}'))


def case_an_outage_after_the_switch_to_form_login_is_retried(product: Product, server: Server) -> None:
    is_retried(product, server, lambda request: Answer(401 if "authorization" in request.headers else 503))
