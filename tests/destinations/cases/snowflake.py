"""Checks of Snowflake's concurrency, timeouts, error codes and row counts."""

import json
import threading

from checks import arrived, holds, made
from product import Product, eventually
from targets.snowflake import Server, refused


def case_two_statements_at_a_time_by_default(product: Product, server: Server) -> None:
    settings = server.one_by_one(server.address)
    for flags, expected in [([], 2), (["--concurrency", "5"], 5)]:
        name = product.destination(server.kind, settings, server.credential(), *flags)
        server.most_running = 0
        with server.stalled():
            events = product.publish(name, [b"{}"] * 12)
            server.wait_for_statements(expected)
        product.delivered(name, events)
        holds(server.most_running == expected, f"{server.most_running} statements ran at once, not {expected}")


def case_the_timeout_follows_the_attempt(product: Product, server: Server) -> None:
    for node, expected in [(product, 7), (product.impatient(), 1)]:
        name = made(node, server)
        node.delivered(name, node.publish(name, [b"{}"]))
        timeout = json.loads(server.receiver.requests[-1].body)["timeout"]
        holds(timeout == expected, f"the timeout is {timeout} s, not {expected} s")


def case_transient_errors_are_retried(product: Product, server: Server) -> None:
    name = made(product, server)
    errors = [("000625", "57014"), ("000603", "XX000"), ("090073", "22000"), ("100199", "40001")]
    server.failures = [refused(422, code, "try again", state) for code, state in errors]
    events = product.publish(name, [b"{}"])
    try:
        product.delivered(name, events)
    finally:
        server.failures = []
    arrived(server, events)


def case_a_long_statement_is_polled(product: Product, server: Server) -> None:
    name = made(product, server)
    server.polled = threading.Event()
    try:
        with server.stalled():
            events = product.publish(name, [b"{}"])
            eventually("the statement is polled", server.polled.is_set, 10)
    finally:
        server.polled = None
    product.delivered(name, events)
    arrived(server, events)
    holds(not product.failures(name), product.why(name))


def case_new_rows_are_not_reported_as_existing(product: Product, server: Server) -> None:
    name = made(product, server)
    product.delivered(name, product.publish(name, [b"{}"] * 3))
    holds(not any(attempt["detail"] for attempt in product.attempts(name)), f"{product.attempts(name)}")
