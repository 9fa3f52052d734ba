"""Checks that only apply to Amplitude."""

from checks import holds, made
from product import Product
from targets.amplitude import BLOCKED, Server


def case_the_firewall_blocks_only_the_event_with_the_value(product: Product, server: Server) -> None:
    name = made(product, server)
    events = product.publish(name, [b"{}"] * 10 + [b'{"comment":"%s"}' % BLOCKED] + [b"{}"] * 10)
    dead = [event for event, state in product.settled(name, events).items() if state == "dead"]
    holds(dead == [events[10]], f"{len(dead)} events are dead letters; {product.why(name)}")
    holds("auth" not in product.causes(name), product.why(name))
