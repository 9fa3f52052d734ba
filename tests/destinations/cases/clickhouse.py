"""Checks of ClickHouse's column types, restricted users and error codes."""

import json
from datetime import UTC, datetime

from checks import holds, made
from product import Event, Product, eventually
from targets.clickhouse import Server, exception

# Event times to test. The second falls in the hour that Berlin repeats when summer time ends, and the third has a Unix
# timestamp with few digits.
TIMES = [
    datetime(2026, 1, 2, 23, 48, 0, 123456, UTC),
    datetime(2025, 10, 26, 1, 30, 0, 1, UTC),
    datetime(1970, 1, 3, 0, 0, 0, 500000, UTC),
]
# For each column type, the format in which the column displays a UTC time.
MICROS, SECONDS = "%Y-%m-%d %H:%M:%S.%f", "%Y-%m-%d %H:%M:%S"
INSTANTS = {
    "DateTime": SECONDS,
    "DateTime('Asia/Tokyo')": SECONDS,
    "DateTime64(6)": MICROS,
    "DateTime64(6, 'UTC')": MICROS,
    "Nullable(DateTime64(6, 'America/New_York'))": MICROS,
    "SimpleAggregateFunction(max, DateTime64(6))": MICROS,
}
TEXTS = {"String": MICROS, "Date": "%Y-%m-%d", "Date32": "%Y-%m-%d"}


def destination(product: Product, server: Server, table: str, columns: dict[str, str]) -> str:
    """Creates a destination that writes the event's id and these columns."""
    settings = {**server.settings(server.address), "table": table, "columns": {"event_id": "id", **columns}}
    return product.destination(server.kind, settings, server.credential())


def stores_times(product: Product, server: Server, table: str, types: dict[str, str]) -> None:
    """Checks that columns of these types show each time as expected."""
    columns = {f"c{index}": kind for index, kind in enumerate(types)}
    server.create(table, ", ".join(["event_id String", *(f"{name} {kind}" for name, kind in columns.items())]))
    name = destination(product, server, table, dict.fromkeys(columns, "time"))
    events = product.send(name, [Event(b"{}", time=time) for time in TIMES])
    product.delivered(name, events)
    shown = ", ".join(f"toString({name}, 'UTC')" if "Time" in kind else name for name, kind in columns.items())
    found = {event: row for event, *row in server.rows(f"SELECT event_id, {shown} FROM {table}")}
    for event, time in zip(events, TIMES, strict=True):
        holds(found[event] == [time.strftime(form) for form in types.values()], f"{time} became {found[event]}")


def stores_objects(product: Product, server: Server, table: str) -> None:
    """Checks that `JSON` and `Map` columns store objects, and that only non-object payloads become dead letters."""
    server.create(table, "event_id String, payload JSON, attributes Map(String, String), text String")
    name = destination(product, server, table, {"payload": "payload", "attributes": "attributes", "text": "payload"})
    payload = '{"at": "2026-01-02T03:04:05Z",\n"day":"2026/01/02","n":{"d":117.63331139400017},"zip":"0012"}'
    attributes = {"note": 'Ada "Müller" \\'}
    events = product.send(name, [Event(body, attributes) for body in (payload.encode(), b"{}}\n{", b"text")])
    states = product.settled(name, events)
    holds([states[event] for event in events] == ["delivered", "dead", "dead"], f"{states}; {product.why(name)}")
    found = server.rows(f"SELECT payload, attributes, text FROM {table} FINAL")
    holds(found == [[json.loads(payload), attributes, payload]], f"the table has {found}")


def case_times_in_every_column_type(product: Product, server: Server) -> None:
    for parser in ("basic", "best_effort"):
        with server.changed(profile={"date_time_input_format": parser}, is_constrained=True):
            stores_times(product, server, f"times_{parser}", INSTANTS | TEXTS)


def case_times_without_a_zone(product: Product, server: Server) -> None:
    stores_times(product, server, "zoneless", {"DateTime64(6)": MICROS})


def case_json_and_map_columns(product: Product, server: Server) -> None:
    stores_objects(product, server, "objects")


def case_a_user_who_cannot_describe_the_table(product: Product, server: Server) -> None:
    with server.changed(may_describe=False, profile={"date_time_input_format": "basic"}):
        stores_times(product, server, "hidden_times", INSTANTS)
        stores_objects(product, server, "hidden_objects")
        with server.changed(is_constrained=True):
            stores_times(product, server, "hidden_utc", {"DateTime64(6, 'UTC')": MICROS, "String": MICROS})


def case_a_column_that_changes_its_type(product: Product, server: Server) -> None:
    server.create("altered", "event_id String, payload String")
    name = destination(product, server, "altered", {"payload": "payload"})
    product.delivered(name, product.publish(name, [b"{}"]))
    server.query("ALTER TABLE altered MODIFY COLUMN payload JSON")
    product.delivered(name, product.publish(name, [b'{"a":1}']))


def case_an_unknown_code_after_status_200(product: Product, server: Server) -> None:
    """With progress headers, ClickHouse sends the status before it knows the result."""
    name = made(product, server)
    with server.changed(failure=exception(9876, "new", 200)):
        events = product.publish(name, [b"{}"])
        eventually("an attempt ends", lambda: bool(product.attempts(name)))
    product.delivered(name, events)
    holds(events[0] in server.arrived(), "the event is delivered, but not stored")
