"""Checks that a database destination with `upsert_key` keeps the latest event of each key."""

import json
import random
from typing import Any

from checks import holds
from product import Product
from sql import details
from target import Target
from upsert_tables import Table, created

SUPERSEDED = "superseded by a later event with the same key"


def upsert(product: Product, target: Target) -> None:
    """The event with the greatest id wins, whatever the order in which events are written."""
    latest_wins(product, created(product, target, "upsert_latest"))
    bad_events(product, created(product, target, "upsert_strict"))
    equal_keys(product, created(product, target, "upsert_loose", "shop, order_id"))
    concurrent_batches(product, created(product, target, "upsert_busy"))
    tests_and_missing_index(product, created(product, target, "upsert_tested"))


def publish(product: Product, name: str, payloads: list[dict[str, Any]]) -> list[str]:
    """Publishes JSON payloads in one call."""
    return product.publish(name, [json.dumps(payload).encode() for payload in payloads])


def one_batch(table: Table, payloads: list[dict[str, Any]]) -> tuple[str, list[str]]:
    """Creates a destination that sends these payloads in one batch. Returns its name and the events' ids."""
    name = table.destination()
    table.product.ask("destinations", "pause", name)
    events = publish(table.product, name, payloads)
    table.product.ask("destinations", "resume", name)
    return name, events


def has_rows(table: Table, expected: list[tuple[str, str, str]]) -> None:
    """Checks all rows of the table."""
    rows = table.rows()
    holds(rows == sorted(expected), f"{table.name} has {rows}, not {sorted(expected)}")


def latest_wins(product: Product, table: Table) -> None:
    """The latest event wins within a batch and in a replay. A resent event replaces its own row."""
    # MongoDB must not read the last key and its status as paths of fields.
    states = [("a", "new"), ("a", "paid"), ("A", "new"), ("a", "sent"), ("$status", "$type")]
    name, events = one_batch(table, [{"id": order, "status": status} for order, status in states])
    product.delivered(name, events)
    expected = [(order, event, status) for (order, status), event in zip(states[2:], events[2:], strict=True)]
    has_rows(table, expected)
    found = details(product, name)
    holds([found[event] for event in events] == [SUPERSEDED] * 2 + [""] * 3, f"the details are {found}")

    product.ask("events", "replay", events[0], "--destination", name)
    product.delivered(name, events)
    has_rows(table, expected)
    replayed = [attempt["detail"] for attempt in product.attempts(name) if attempt["event"] == events[0]]
    holds(replayed == [SUPERSEDED] * 2, f"the details of the replayed event are {replayed}")

    product.ask("destinations", "update", name, "--transform", '({id: data.id, status: "again"})')
    product.replay(name, events, "--retransform")
    has_rows(table, [(order, event, "again") for order, event, _ in expected])


def bad_events(product: Product, table: Table) -> None:
    """Events without a key and rejected events are dead letters. They neither change a row nor supersede an event."""
    table.add_constraints()
    payloads: list[dict[str, Any]] = [
        {"id": "a", "status": "paid", "email": "ann"},
        {"id": "a", "status": "bad"},
        {"status": "paid"},
        {"id": None, "status": "paid"},
        {"id": {"$ne": ""}, "status": "paid"},
        {"id": "a", "status": "sent", "ratio": float("nan")},
    ]
    name, events = one_batch(table, payloads)
    product.settled(name, events)
    # This event conflicts with the row of another key, on the unique column `email`.
    events += publish(product, name, [{"id": "b", "status": "new", "email": "ann"}])
    states = product.settled(name, events)
    holds([states[event] for event in events] == ["delivered"] + ["dead"] * 6, f"{states}; {product.why(name)}")
    has_rows(table, [("a", events[0], "paid")])
    found = details(product, name)
    holds(all("`order_id`" in found[event] for event in events[2:5]), f"the column is not named: {found}")
    holds("not valid JSON" in found[events[5]], f"the invalid JSON is not reported: {found}")


def equal_keys(product: Product, table: Table) -> None:
    """The server decides which keys are equal, but its collation does not decide which id is greater."""
    table.loosen_comparisons()
    # Only the first of these ids is later than a real event's. Some collations would also rank the last two higher.
    earlier = [None, "test_1", "EVT_Z", "evt_" + "0" * 8 + "9" * 15]
    for order, event in enumerate(["evt_z", *earlier], start=2):
        table.add_row(str(order), event)
    keys = [("s", 1), ("s", 1.0), ("S", 1), *(("s", order) for order in range(2, 7))]
    name, events = one_batch(table, [{"shop": shop, "id": order, "status": "paid"} for shop, order in keys])
    product.delivered(name, events)
    holds(not product.failures(name), product.why(name))
    replaced = [(str(order), event, "paid") for order, event in enumerate(events[4:], start=3)]
    has_rows(table, [("1", events[2], "paid"), ("2", "evt_z", "old"), *replaced])
    found = details(product, name)
    holds([found[event] for event in events[2:]] == ["", SUPERSEDED] + [""] * 4, f"the details are {found}")


def concurrent_batches(product: Product, table: Table) -> None:
    """Two destinations write the same keys in small concurrent batches, without a deadlock or a duplicate."""
    first, second = (table.destination("--concurrency", "8", batch={"events": size}) for size in (7, 20))
    product.ask("routes", "create", "--pattern", f"{first}.**", "--destination", second)
    orders = random.Random(1).choices([f"o{order}" for order in range(30)], k=400)
    events = publish(product, first, [{"id": order, "status": "paid"} for order in orders])
    for name in (first, second):
        product.delivered(name, events)
        holds(not product.failures(name), product.why(name))
    has_rows(table, [(order, event, "paid") for order, event in dict(zip(orders, events, strict=True)).items()])


def tests_and_missing_index(product: Product, table: Table) -> None:
    """A test event changes nothing. Without the unique index, tests and events fail instead of adding duplicates."""
    # The default test event has a field `tenant`, so it has the same key as these events.
    name = table.destination(**{table.mapping: {**table.settings[table.mapping], "order_id": "payload.tenant"}})
    payload = {"tenant": "acme", "status": "paid"}

    def passes(destination: str) -> bool:
        return product.run("destinations", "test", destination).returncode == 0

    holds(passes(name) and passes(table.destination()), "a test failed")
    has_rows(table, [])
    [event] = publish(product, name, [payload])
    product.delivered(name, [event])
    holds(passes(name), "a test failed")
    has_rows(table, [("acme", event, "paid")])

    table.drop_index()
    holds(not passes(name), "a test passed without the index")
    [later] = publish(product, name, [payload])
    holds(product.settled(name, [later])[later] == "dead", "an event was delivered without the index")
    failure = product.failures(name)[0]["failure"]
    holds(failure["cause"] == "missing" and "`upsert_key`" in json.dumps(failure), f"the failure is {failure}")
    has_rows(table, [("acme", event, "paid")])
