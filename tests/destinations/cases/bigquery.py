"""Checks of new tables, new columns and row errors in BigQuery."""

import json

from checks import arrived, holds, made
from google_account import refusal
from product import Product
from receiver import Answer
from targets.bigquery import Server


def row_error(reason: str, message: str) -> Answer:
    """A response that rejects the first row."""
    errors = [{"index": 0, "errors": [{"reason": reason, "message": message}]}]
    return Answer(200, json.dumps({"insertErrors": errors}).encode())


def survives(product: Product, server: Server, failure: Answer) -> None:
    """Checks that an event is stored even though its first insert gets this response."""
    name = made(product, server)
    server.failures = [failure]
    events = product.publish(name, [b"{}"])
    product.delivered(name, events)
    arrived(server, events)


def case_a_new_table_is_retried(product: Product, server: Server) -> None:
    survives(product, server, refusal(404, "notFound", "Not found: Table acme-prod:shop.events"))


def case_a_new_column_is_retried(product: Product, server: Server) -> None:
    survives(product, server, row_error("invalid", "no such field: payload."))


def case_an_unknown_row_error_is_retried(product: Product, server: Server) -> None:
    survives(product, server, row_error("somethingNew", "try again"))


def case_a_missing_column_is_permanent(product: Product, server: Server) -> None:
    settings = {**server.settings(server.address), "table": "numbers", "columns": {"event_id": "id", "other": "type"}}
    name = product.destination(server.kind, settings, server.credential())
    states = product.settled(name, product.publish(name, [b"{}"]))
    holds(set(states.values()) == {"dead"} and product.causes(name) == {"missing"}, product.why(name))
