"""The cases that `s3`, `gcs` and `azure_blob` share."""

import json

from checks import arrived, holds
from objects import Store, lines
from product import Event, Product
from promises import EXISTED
from receiver import Answer, Request


def last_detail(product: Product, name: str) -> str:
    """The detail of a destination's last attempt."""
    return product.attempts(name)[0]["detail"]


def deliver(product: Product, name: str) -> str:
    """Publishes one event, waits for its delivery, and returns its id."""
    [event] = product.publish(name, [b"{}"])
    product.delivered(name, [event])
    return event


def is_dead(product: Product, name: str) -> bool:
    """Publishes one event, and returns whether it becomes a dead letter."""
    [event] = product.publish(name, [b"{}"])
    return product.settled(name, [event])[event] == "dead"


def case_a_batch_is_a_gzip_file(product: Product, server: Store) -> None:
    """The vendor's client downloads a batch as it was uploaded."""
    deliver(product, product.destination(server.kind, server.by_digest(server.address), server.credential()))
    found = {(one.content_type, one.content_encoding or None) for one in server.objects("events") if not one.event}
    holds(found == {("application/gzip", None)}, f"types and encodings are {found}")


def case_412_from_a_policy(product: Product, server: Store) -> None:
    """Checks that status 412 fails the delivery unless the response says that the object exists."""
    for settings in server.layouts(server.address):
        name = product.destination(server.kind, settings, server.credential())
        for response in [Answer(412), *server.policies()]:
            with server.responding(lambda _: response):  # noqa: B023
                holds(is_dead(product, name), f"delivered after {response}")
                holds(product.run("destinations", "test", name).returncode != 0, f"a test passed after {response}")
        # An unconditional upload has no precondition, so a 412 in response cannot mean that the object exists.
        with server.responding(lambda request: Answer(412) if server.is_conditional(request) else server.exists()):
            holds(is_dead(product, name), "delivered after a 412 to an unconditional upload")


def case_a_test_object_cannot_exist(product: Product, server: Store) -> None:
    """A test event's object name is new, so a response that the object exists must fail the test."""
    for settings in server.layouts(server.address):
        name = product.destination(server.kind, settings, server.credential())
        for response in [server.exists(), server.locked()[0]]:
            with server.responding(lambda _: response):  # noqa: B023
                holds(product.run("destinations", "test", name).returncode != 0, f"a test passed after {response}")


def case_a_digest_is_evidence(product: Product, server: Store) -> None:
    """Checks that an existing object is not overwritten if its name contains the batch's digest."""
    name = product.destination(server.kind, server.by_digest(server.address), server.credential())
    for response in [server.exists(), server.locked()[0]]:
        with server.responding(lambda request: response if server.is_conditional(request) else Answer(400)):  # noqa: B023
            deliver(product, name)
        holds(EXISTED not in last_detail(product, name), last_detail(product, name))


def case_an_object_that_cannot_be_replaced(product: Product, server: Store) -> None:
    """Checks that the attempt reports an existing object if the name contains `{id}` and the object is locked.

    A store may check the lock before or after the upload's precondition.
    """
    name = product.destination(server.kind, server.by_id(server.address), server.credential())
    # Each pair has the responses to the conditional upload and to the overwrite that follows it. The pair that the loop
    # adds last imitates a bucket policy that requires conditional uploads.
    pairs = [*((locked, locked) for locked in server.locked()), (server.exists(), server.locked()[0])]
    for first, second in [*pairs, (server.exists(), Answer(403))]:
        with server.responding(lambda request: first if server.is_conditional(request) else second):  # noqa: B023
            deliver(product, name)
        holds(EXISTED in last_detail(product, name), f"after {first} and {second}: {last_detail(product, name)!r}")


def case_a_failed_overwrite_is_retried(product: Product, server: Store) -> None:
    """Checks that a transient failure to overwrite an `{id}` object is retried, so the old content is replaced."""
    name = product.destination(server.kind, server.by_id(server.address), server.credential())
    failures = [server.slow()]

    def respond(request: Request) -> Answer | None:
        if server.is_conditional(request):
            return server.exists()
        return failures.pop() if failures else None

    with server.responding(respond):
        event = deliver(product, name)
    holds(product.causes(name) == {"throttle"}, product.why(name))
    arrived(server, [event])


def case_text_stays_text(product: Product, server: Store) -> None:
    """Text that resembles JSON is stored unchanged."""
    name = product.destination(server.kind, server.by_digest(server.address), server.credential())
    texts = [("text/plain", text) for text in ['"two\nlines"', '"quoted"', "42\n", " true", "null", '{"a":"b\rc"}']]
    texts.append(("application/json", '{"a":"two\nlines"}'))
    events = product.send(name, [Event(text.encode(), content_type=kind) for kind, text in texts])
    product.delivered(name, events)
    found = [json.loads(line) for one in server.objects("events") if not one.event for line in lines(one)]
    payloads = {event["id"]: event.get("payload") for event in found}
    for event, (_, text) in zip(events, texts, strict=True):
        holds(payloads[event] == text, f"{text!r} became {payloads[event]!r}")
