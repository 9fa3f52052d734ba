"""The checks that run for every destination type."""

import json

from gate import Gate
from product import REFUSED, Failed, Product, eventually
from target import NotHere, Target

SPECIAL = {
    "text": "no json, ä 語 😀 'quoted' \"twice\" \\n".encode(),
    "json": '{"text":"ä 語 😀 \'quoted\' \\"twice\\" \\\\n"}'.encode(),
    "numbers": b'{"whole":9007199254740993,"many":12345678901234567}',
    "binary": bytes(range(256)),
    "empty": b"",
    "large": b'{"text":"' + b"x" * (256 * 1024 - 11) + b'"}',
}


def holds(is_so: bool, otherwise: str) -> None:
    """Fails the check with the message `otherwise` if the condition is false."""
    if not is_so:
        raise Failed(otherwise)


def made(product: Product, target: Target) -> str:
    """Creates a destination for the target, and returns its name."""
    return product.destination(target.kind, target.settings(target.address), target.credential())


def test_call(product: Product, target: Target) -> None:
    """`destinations test` reaches the server and reports success."""
    name = made(product, target)
    done = product.run("destinations", "test", name, "-o", "json")
    holds(done.returncode == 0, f"{done.stdout[-600:]} {done.stderr}")


def accepted(product: Product, target: Target) -> None:
    """Checks only that events are reported as delivered, because the tests cannot read a user's own server."""
    name = made(product, target)
    product.delivered(name, product.publish(name, [b'{"number":%d}' % number for number in range(100)]))


def one_event(product: Product, target: Target) -> None:
    """A single event arrives unchanged."""
    name = made(product, target)
    sent = b'{"order": 17, "price": 12.10}'
    events = product.publish(name, [sent])
    product.delivered(name, events)
    found = arrived(target, events)
    holds(len(found[events[0]]) == 1, f"{len(found[events[0]])} copies")
    holds(target.same(sent, found[events[0]][0]), f"{found[events[0]][0]!r} arrived")


def many_events(product: Product, target: Target) -> None:
    """Events that are published together each arrive exactly once."""
    name = made(product, target)
    events = product.publish(name, [b'{"number":%d}' % number for number in range(100)])
    product.delivered(name, events)
    found = arrived(target, events)
    holds(all(len(found[event]) == 1 for event in events), "some arrived more than once")


def special_payloads(product: Product, target: Target) -> None:
    """Unusual payloads arrive: Unicode, large numbers, binary data, an empty payload and one of 256 KiB."""
    name = made(product, target)
    names = [name for name in SPECIAL if name not in target.unfit()]
    events = product.publish(name, [SPECIAL[name] for name in names])
    product.delivered(name, events)
    found = arrived(target, events)
    for special, event in zip(names, events, strict=True):
        got = found[event][0]
        holds(target.same(SPECIAL[special], got), f"{special}: {got[:120]!r} arrived")
    if target.unfit():
        refused = product.publish(name, [SPECIAL[name] for name in sorted(target.unfit())])
        states = product.settled(name, refused)
        holds(set(states.values()) == {"dead"}, f"what it cannot take is {states}")


def lost_answer(product: Product, target: Target) -> None:
    """Checks that a lost response loses no event, and that duplicates are handled as documented for the type."""
    gate = Gate(target.address)
    try:
        name = product.destination(target.kind, target.settings(("127.0.0.1", gate.port)), target.credential())
        # Deliver one event first to open the connection, so that the dropped response is for the events below and not
        # part of the login.
        product.delivered(name, product.publish(name, [b'{"first":1}']))
        gate.lose_answers(1)
        events = product.publish(name, [b'{"number":%d}' % number for number in range(20)])
        product.delivered(name, events)
        holds(gate.lost == 1, "no answer was lost")
        found = arrived(target, events)
        if target.folds_repeats:
            holds(all(len(found[event]) == 1 for event in events), "a repeat left a second copy")
    finally:
        gate.close()


def bad_event(product: Product, target: Target) -> None:
    """If the server rejects one event of many, that event becomes a dead letter and the others arrive."""
    settings, good, bad = target.picky(target.address)
    name = product.destination(target.kind, settings, target.credential())
    events = product.publish(name, [good] * 10 + [bad] + [good] * 10)
    states = product.settled(name, events)
    dead = [event for event, state in states.items() if state == "dead"]
    holds(dead == [events[10]], f"dead are {dead}, not {events[10]}; {product.why(name)}")


def refused_with(product: Product, target: Target, settings: dict[str, object], cause: str) -> None:
    """Checks that a test of this destination fails, and that its events become dead letters with this cause."""
    name = product.destination(target.kind, settings, target.credential())
    tested = product.run("destinations", "test", name)
    holds(tested.returncode != 0, f"a test says that all is well: {tested.stdout[-600:]}")
    events = product.publish(name, [b"{}"])
    states = product.settled(name, events)
    holds(set(states.values()) == {"dead"}, f"{states}; {product.why(name)}")
    holds(product.causes(name) == {cause}, product.why(name))


def wrong_credential(product: Product, target: Target) -> None:
    """A rejected credential is reported as the cause of the failure."""
    name = product.destination(target.kind, target.settings(target.address), target.wrong_credential())
    states = product.settled(name, product.publish(name, [b"{}"]))
    holds(set(states.values()) == {"dead"}, f"{states}; {product.why(name)}")
    holds(product.causes(name) == {"auth"}, product.why(name))


def missing_target(product: Product, target: Target) -> None:
    """Checks that a missing table, topic or similar target is reported as the cause of the failure."""
    refused_with(product, target, target.missing(target.address), "missing")


def too_large(product: Product, target: Target) -> None:
    """An event that exceeds the server's size limit becomes a dead letter, and the others are delivered."""
    settings, payload = target.too_large(target.address)
    name = product.destination(target.kind, settings, target.credential())
    events = product.publish(name, [b"{}", payload, b"{}"])
    states = product.settled(name, events)
    holds([states[event] for event in events] == ["delivered", "dead", "delivered"], f"{states}; {product.why(name)}")
    holds("too_large" in product.causes(name) or "too large" in product.causes(name), product.why(name))


def throttled(product: Product, target: Target) -> None:
    """An event is delivered once the server stops throttling."""
    name = made(product, target)
    with target.throttled():
        events = product.publish(name, [b"{}"])
        eventually("an attempt is throttled", lambda: "throttle" in product.causes(name))
    product.delivered(name, events)


def down_and_up(product: Product, target: Target) -> None:
    """Events are delivered once a stopped server is running again."""
    name = made(product, target)
    product.delivered(name, product.publish(name, [b"{}"]))
    target.down()
    try:
        events = product.publish(name, [b'{"number":%d}' % number for number in range(5)])
        eventually("an attempt has failed", lambda: bool(product.causes(name)))
    finally:
        target.up()
    product.delivered(name, events)
    arrived(target, events)


def rotated(product: Product, target: Target) -> None:
    """After a rotation, the new credential is used."""
    name = made(product, target)
    product.delivered(name, product.publish(name, [b"{}"]))
    credential = json.dumps(target.rotate())
    product.ask("destinations", "rotate", name, "--credential-file", "-", "--overlap", "0s", stdin=credential)
    product.delivered(name, product.publish(name, [b"{}"]))


def refused_address(product: Product, target: Target) -> None:
    """Checks that the node never connects to a blocked address, even if the server redirects it there."""
    settings = target.settings((REFUSED, target.address[1]))
    refused_with(product, target, settings, "missing")
    try:
        settings = target.names_another(REFUSED)
    except NotHere:
        return
    name = product.destination(target.kind, settings, target.credential())
    events = product.publish(name, [b"{}"])
    eventually("the address is refused", lambda: "missing" in product.causes(name))
    holds(product.settled(name, events)[events[0]] == "dead", product.why(name))


def srv_records(product: Product, target: Target) -> None:
    """The server is found through SRV and TXT records, and invalid records fail with a reason."""
    target.check_srv(product)


def arrived(target: Target, events: list[str]) -> dict[str, list[bytes]]:
    """Waits until the server has all of these events, and returns the copies of every event that it has."""
    found: dict[str, list[bytes]] = {}

    def all_there() -> bool:
        found.clear()
        found.update(target.arrived())
        return all(event in found for event in events)

    eventually("the server has all events", all_there, 10)
    return found
