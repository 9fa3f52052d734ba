"""Checks that delivered events are stored unchanged and in order, and that delivery leaks no server resources."""

import os
import socket
from contextlib import ExitStack, closing

import generated
from checks import arrived, holds
from gate import Gate
from ports import free_ports
from product import Event, Product, eventually
from target import NotHere, Stored, Target

EXISTED = "existed, content not compared"
TRANSFORM = '({marker: "transformed"})'
# The destination's concurrency in `nothing_left`, the check for leaked connections and statements.
CONCURRENCY = 4


def has_new_content(product: Product, target: Target, name: str, event: str) -> None:
    """Checks that the transformed content is stored, or that the attempt reports that an earlier copy was kept."""
    attempt = next(attempt for attempt in product.attempts(name) if attempt["event"] == event)
    holds(not attempt["failure"], f"the last attempt failed: {product.why(name)}")
    if EXISTED in attempt["detail"]:
        holds(target.keeps_first_copy, f"the content was not stored: {attempt['detail']}")
        arrived(target, [event])
        return
    eventually(
        f"the new content is stored, since the attempt only says {attempt['detail']!r}",
        lambda: any(b"transformed" in copy for copy in target.arrived().get(event, [])),
    )


def new_content(product: Product, target: Target) -> None:
    """An event that is resent with new content, by a replay or a second destination, is not dropped silently."""
    for settings in target.layouts(target.address):
        name = product.destination(target.kind, settings, target.credential())
        [event] = product.publish(name, [b'{"marker":"original"}'])
        product.delivered(name, [event])
        product.ask("destinations", "update", name, "--transform", TRANSFORM)
        product.replay(name, [event], "--retransform")
        has_new_content(product, target, name, event)

        first = product.destination(target.kind, settings, target.credential())
        second = product.destination(target.kind, settings, target.credential(), "--transform", TRANSFORM)
        product.ask("routes", "create", "--pattern", f"{first}.**", "--destination", second)
        product.ask("destinations", "pause", second)
        [event] = product.publish(first, [b'{"marker":"original"}'])
        product.delivered(first, [event])
        product.ask("destinations", "resume", second)
        product.delivered(second, [event])
        has_new_content(product, target, second, event)


def values(product: Product, target: Target) -> None:
    """Generated payloads, attributes and times are read back unchanged."""
    seed = int(os.environ.get("SEED", "1"))
    name = product.destination(target.kind, target.every_part(target.address), target.credential())
    sent = generated.events(seed, 200, target.cannot_store)
    events = product.send(name, sent)
    product.delivered(name, events)
    found: dict[str, Stored] = {}

    def all_there() -> bool:
        found.update(target.stored())
        return all(event in found for event in events)

    eventually("the server has all events", all_there)
    for event, one in zip(events, sent, strict=True):
        got, case = found[event], f"SEED={seed}"
        holds(target.same_values(one.payload, got.payload), f"{case}: {one.payload!r} became {got.payload!r}")
        holds(got.attributes in (None, one.attributes), f"{case}: {one.attributes} became {got.attributes}")
        if got.time and one.time:
            holds(abs(got.time - one.time) < target.time_step, f"{case}: {one.time} became {got.time}")


def nothing_left(product: Product, target: Target) -> None:
    """Checks that connections and statements do not pile up on the server after 1,000 requests or after timeouts."""
    node = product.impatient()
    with closing(Gate(target.address)) as gate:
        settings = target.one_by_one(("127.0.0.1", gate.port))
        before = target.held()
        name = node.destination(target.kind, settings, target.credential(), "--concurrency", str(CONCURRENCY))

        def is_level() -> None:
            most = CONCURRENCY * target.held_per_request

            def excess() -> dict[str, int]:
                counts = {what: count - before.get(what, 0) for what, count in target.held().items()}
                counts["connections"] = max(gate.open, counts.get("connections", 0))
                return {what: count for what, count in counts.items() if count > most}

            eventually(lambda: f"at most {most} of each are left, not {excess()}", lambda: not excess())

        events = node.publish(name, [b"{}"] * target.leak_events)
        node.delivered(name, events, 180)
        is_level()
        with ExitStack() as stack:
            try:
                stack.enter_context(target.stalled())
            except NotHere:
                stack.enter_context(gate.stalled())
            failed = len(node.failures(name))
            events = node.publish(name, [b"{}"] * CONCURRENCY * 2)
            eventually("attempts time out", lambda: len(node.failures(name)) > failed + CONCURRENCY * 2, 60)
            node.ask("destinations", "pause", name)
            is_level()
        node.ask("destinations", "resume", name)
        node.delivered(name, events, 60)
        is_level()


def bad_host(product: Product, target: Target) -> None:
    """The first attempt reaches the third host of a list that starts with a silent host and a closed port."""
    silent, closed = (("127.0.0.1", port) for port in free_ports(2))
    settings = target.listed([silent, closed, target.address])
    # Listen on the silent port without ever accepting. The kernel completes connections, but no data is sent on them.
    with socket.create_server(silent):
        name = product.destination(target.kind, settings, target.credential())
        events = product.publish(name, [b"{}"])
        product.delivered(name, events)
        holds(not product.failures(name), product.why(name))
        arrived(target, events)


def one_key(product: Product, target: Target) -> None:
    """Events of one ordering key arrive in order despite a lost response, and share batches where that is safe."""
    with closing(Gate(target.address)) as gate:
        settings = target.batched(("127.0.0.1", gate.port))
        name = product.destination(target.kind, settings, target.credential())
        product.delivered(name, product.publish(name, [b'{"first":1}']))
        gate.lose_answers(1)
        count = 200 if target.batches_one_key else 20
        events = product.send(name, [Event(b'{"number":%d}' % number, key="order-17") for number in range(count)])
        product.delivered(name, events, 60)
    arrived(target, events)
    attempts = [attempt for attempt in product.attempts(name) if attempt["event"] in events]
    started = {attempt["event"]: attempt["started"] for attempt in attempts if not attempt["failure"]}
    starts = [product.instant(started[event]) for event in events]
    holds(starts == sorted(starts), "a later event was sent before an earlier one")
    if target.batches_one_key:
        holds(len(set(starts)) <= count / 10, f"{count} events took {len(set(starts))} requests")
    else:
        holds(len(set(starts)) == count, "events of one key shared a request")
    if target.reads_in_order:
        order = [event for event in target.arrived() if event in events]
        holds(order == events, "the server has the events in another order")
