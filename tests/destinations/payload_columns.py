"""The check that columns take fields of the payload, in every database and warehouse."""

import json
from collections.abc import Callable
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from decimal import Decimal
from typing import Any

from checks import holds
from product import Product
from target import NotHere, Target
from targets import bigquery, clickhouse, mariadb, mongodb, mysql, postgres, snowflake

PATHS = {
    "total": "payload.order.total",
    "amount": "payload.order.items[1].amount",
    "note": 'payload["a.b"]',
    "paid": "payload.paid",
    "placed": "payload.placed",
    "due": "payload.due",
    "extra": "payload.extra",
}
MICROS = int(datetime(2025, 12, 31, 23, 30, 59, tzinfo=UTC).timestamp()) * 10**6 + 999_999
PLACED = "2026-01-01T00:30:59.999999999+01:00"
NULLS: dict[str, Any] = dict.fromkeys(PATHS)
# Payloads, and the values that their rows must have.
GOOD: dict[bytes, dict[str, Any]] = {
    (
        '{"order":{"total":12345678901234567.89,"items":[{},{"amount":9007199254740993}]},"a.b":"ä \\"😀","paid":true,'
        '"placed":"2026-01-01T00:30:59.999999999+01:00","due":"2024-02-29","extra":{"k":[1,"x"]}}'
    ).encode(): {
        "total": Decimal("12345678901234567.89"),
        "amount": 9007199254740993,
        "note": 'ä "😀',
        "paid": True,
        "placed": MICROS,
        "due": "2024-02-29",
        "extra": {"k": [1, "x"]},
    },
    b'{"order":{"total":"-0.50","items":[0,{"amount":1.2e3}]},"a.b":[1.10],"paid":false,"due":null,"extra":"text"}': {
        **NULLS,
        "total": Decimal("-0.5"),
        "amount": 1200,
        "note": "[1.10]",
        "paid": False,
        "extra": "text",
    },
    b'{"order":7}': NULLS,
    b"not JSON": NULLS,
    b'\xef\xbb\xbf{"paid":true}': {**NULLS, "paid": True},
}
# Python reads and writes this as JSON, so it is published with that content type. Its error names the setting.
INVALID = b'{"paid":true,"ratio":NaN}'
# Payloads that do not fit, and the column that each error must name. Some servers would store these without an error.
BAD = {
    b'{"order":{"total":1.005}}': "total",
    b'{"order":{"items":[0,{"amount":9223372036854775808}]}}': "amount",
    b'{"order":{"items":[0,{"amount":1.5}]}}': "amount",
    b'{"paid":"maybe"}': "paid",
    b'{"placed":"now"}': "placed",
    b'{"due":"2026-02-30"}': "due",
    INVALID: "columns",
}
# How to parse each column's text.
PARSERS: dict[str, Callable[[str], Any]] = {
    "total": Decimal,
    "amount": int,
    "note": str,
    "paid": lambda text: {"true": True, "1": True, "false": False, "0": False}[text.lower()],
    "placed": lambda text: int(Decimal(text)),
    "due": str,
    "extra": json.loads,
}


@dataclass
class Special:
    """A column type that only one server has, with JSON values for it."""

    declared: str
    good: str
    # The stored value of `good`, as text.
    stored: str
    bad: list[str]
    # An expression that reads the column `{}` as text.
    read: str = "{}"


@dataclass
class Dialect:
    """How to create and read a server's tables."""

    # Creates or replaces a table with an event id and these column definitions.
    create: Callable[[str, str], object]
    # Runs a query with these select expressions, and returns rows of strings and `None`.
    select: Callable[[str, list[str]], list[list[Any]]]
    # The types for the columns of `PATHS`.
    types: list[str]
    # The expression for each column that is not read by its name.
    reads: dict[str, str]
    special: list[Special]
    nullable: str = "{}"
    required: str = "{} NOT NULL"


def check(product: Product, target: Target) -> None:
    """Fields arrive in typed columns, and one that does not fit is a dead letter that names its column."""
    if isinstance(target, mongodb.Server):
        documents(product, target)
        return
    dialect = dialect_of(target)
    typed_columns(product, target, dialect)
    required_columns(product, target, dialect)
    special_columns(product, target, dialect)
    if not isinstance(target, snowflake.Server):
        dialect.create("whole", "body JSON")
        name = destination(product, target, "whole", {"body": "payload"})
        product.delivered(name, product.publish(name, ['\N{BYTE ORDER MARK}{"paid":true}'.encode()]))
    if isinstance(target, clickhouse.Server):
        hidden_types(product, target)
        # This needs its own table, because a `JSON` column also stops the server from inferring dates.
        date = Special("Dynamic", '"2026/01/02"', "2026/01/02", [])
        special_columns(product, target, replace(dialect, special=[date]))


def destination(product: Product, target: Target, table: str, paths: dict[str, str]) -> str:
    """Creates a destination that writes the event's id and these fields."""
    settings = {**target.settings(target.address), "table": table, "columns": {"event_id": "id", **paths}}
    return product.destination(target.kind, {**settings, "batch": {"wait": "50ms"}}, target.credential())


def mixed(product: Product, name: str, good: list[bytes], bad: dict[bytes, str]) -> list[str]:
    """Publishes all payloads together, checks that only `bad` become dead letters, and returns the ids of `good`."""
    first, *events = product.publish(name, [good[0], *bad, *good[1:]])
    dead, delivered = events[: len(bad)], [first, *events[len(bad) :]]
    states = product.settled(name, [first, *events])
    expected = dict.fromkeys(dead, "dead") | dict.fromkeys(delivered, "delivered")
    holds(states == expected, f"{states}, not {expected}; {product.why(name)}")
    last = {attempt["event"]: attempt for attempt in reversed(product.failures(name))}
    for event, (payload, column) in zip(dead, bad.items(), strict=True):
        attempt = last[event]
        holds(attempt["failure"]["cause"] == "rejected", f"{payload!r}: {attempt}")
        holds(f"`{column}`" in attempt["detail"], f"{payload!r} does not name {column}: {attempt}")
    return delivered


def tested(product: Product, name: str) -> None:
    """Checks that the default test event succeeds."""
    done = product.run("destinations", "test", name, "-o", "json")
    holds(done.returncode == 0, f"the test event fails: {done.stdout[-600:]} {done.stderr}")


def typed_columns(product: Product, target: Target, dialect: Dialect) -> None:
    """Checks the types that every server has."""
    types = zip(PATHS, dialect.types, strict=True)
    dialect.create("typed", ", ".join(f"{column} {dialect.nullable.format(kind)}" for column, kind in types))
    name = destination(product, target, "typed", PATHS)
    events = mixed(product, name, list(GOOD), BAD)
    rows = dialect.select("typed", ["event_id", *(dialect.reads.get(column, column) for column in PATHS)])
    found = {
        event: {column: text and PARSERS[column](text) for column, text in zip(PATHS, row, strict=True)}
        for event, *row in rows
    }
    holds(found == dict(zip(events, GOOD.values(), strict=True)), f"the table has {found}")
    tested(product, name)


def required_columns(product: Product, target: Target, dialect: Dialect) -> None:
    """Checks that a required column rejects a missing field instead of storing a default, but accepts a test event."""
    types = list(zip(PATHS, dialect.types, strict=True))
    dialect.create("complete", ", ".join(f"{column} {dialect.required.format(kind)}" for column, kind in types))
    name = destination(product, target, "complete", PATHS)
    whole = next(iter(GOOD))
    mixed(product, name, [whole], {whole.replace(b"true", b"null"): "paid"})
    tested(product, name)
    holds(len(dialect.select("complete", ["event_id"])) == 2, "the table lacks the event or the test event")

    # A fix of the table applies at once, although the types may be cached.
    dialect.create("complete", ", ".join(f"{column} {dialect.nullable.format(kind)}" for column, kind in types))
    product.delivered(name, product.publish(name, [b"{}"]))


def special_columns(product: Product, target: Target, dialect: Dialect) -> None:
    """Checks the server's own types."""
    columns = {f"c{index}": special for index, special in enumerate(dialect.special)}
    dialect.create("special", ", ".join(f"{column} {special.declared}" for column, special in columns.items()))
    name = destination(product, target, "special", {column: f"payload.{column}" for column in columns})
    good = "{" + ",".join(f'"{column}":{special.good}' for column, special in columns.items()) + "}"
    bad = {f'{{"{column}":{value}}}'.encode(): column for column, special in columns.items() for value in special.bad}
    [event, _] = mixed(product, name, [good.encode(), b"{}"], bad)
    rows = dialect.select("special", ["event_id", *(special.read.format(name) for name, special in columns.items())])
    holds([event, *(special.stored for special in dialect.special)] in rows, f"the table has {rows}")


def hidden_types(product: Product, server: clickhouse.Server) -> None:
    """Checks that fields are not sent unchecked if the user may not read the column types."""
    server.create("unchecked", "event_id String, small UInt8")
    with server.changed(may_describe=False):
        name = destination(product, server, "unchecked", {"small": "payload.small"})
        states = product.settled(name, product.publish(name, [b'{"small":256}']))
    holds(set(states.values()) == {"dead"} and product.causes(name) == {"auth"}, f"{states}; {product.why(name)}")


def documents(product: Product, server: mongodb.Server) -> None:
    """Checks the setting `fields`, with a validator in place of column types."""
    database = server.set.root.shop
    schema = {"properties": {"paid": {"bsonType": ["bool", "null"]}}}
    database.create_collection("typed", validator={"$jsonSchema": schema})
    fields = {**PATHS, "user": "attribute.user_id"}
    settings = {**server.settings(server.address), "collection": "typed", "fields": fields}
    name = product.destination(server.kind, settings, server.credential())
    bad = {b'{"paid":"maybe"}': "paid", b'{"order":{"total":1e9999}}': "total", b'{"extra":{"\\u0000":1}}': "extra"}
    events = mixed(product, name, list(GOOD), {**bad, INVALID: "fields"})
    found = {document["_id"]: {key: document[key] for key in fields} for document in database.typed.find()}
    found[events[0]]["total"] = found[events[0]]["total"].to_decimal()
    # Without a schema, each field keeps its JSON type.
    kept: list[dict[str, Any]] = [{"placed": PLACED}, {"total": "-0.50", "note": [1.1]}, {}, {}, {}]
    rows = zip(events, GOOD.values(), kept, strict=True)
    holds(found == {event: {**row, **own, "user": "ann"} for event, row, own in rows}, f"the collection has {found}")
    tested(product, name)


def dialect_of(target: Target) -> Dialect:
    """Returns the dialect of a server that has tables."""
    if isinstance(target, postgres.Server):
        return postgres_dialect(target)
    if isinstance(target, mysql.Server):
        return mysql_dialect(target)
    if isinstance(target, clickhouse.Server):
        return clickhouse_dialect(target)
    if isinstance(target, bigquery.Server):
        return bigquery_dialect(target)
    if isinstance(target, snowflake.Server):
        return snowflake_dialect(target)
    raise NotHere


def postgres_dialect(server: postgres.Server) -> Dialect:
    """PostgreSQL, with the grants of its page."""

    def select(table: str, reads: list[str]) -> list[list[Any]]:
        texts = ", ".join(f"({read})::text" for read in reads)
        return [json.loads(row) for row in server.query(f"SELECT json_build_array({texts}) FROM {table}").split("\n")]

    server.query("CREATE TYPE stage AS ENUM ('new', 'paid'); CREATE DOMAIN price AS numeric(4, 1) CHECK (VALUE > 0)")
    server.query("CREATE DOMAIN net AS price; CREATE DOMAIN fee AS net; CREATE DOMAIN fees AS fee[]")
    return Dialect(
        create=lambda table, columns: server.query(
            f"SET client_min_messages = warning; DROP TABLE IF EXISTS {table};"
            f"CREATE TABLE {table} (event_id text PRIMARY KEY, {columns});"
            f"GRANT INSERT, SELECT (event_id) ON {table} TO pushrail"
        ),
        select=select,
        types=["numeric(19, 2)", "bigint", "text", "boolean", "timestamptz", "date", "jsonb"],
        reads={"placed": "extract(epoch FROM placed) * 1000000"},
        special=[
            Special("timestamp(0)", '"2026-01-01T00:30:59.9+01:00"', "2025-12-31 23:30:59", []),
            Special("varchar(2)", '"äö"', "äö", ['"ab "', '"\\u0000"']),
            Special("stage", '"paid"', "paid", ['"lost"']),
            Special("price", "1.5", "1.5", ["1.55", "-1"]),
            Special("inet", '"10.0.0.1"', "10.0.0.1/32", ['"nowhere"']),
            Special("jsonb", "[1.10]", "[1.10]", ['["\\u0000"]']),
            Special("bytea", '"a\\\\b"', "\\x615c62", []),
            Special("smallint", "true", "1", ["32768"]),
            Special("fee", "1.5", "1.5", ["1.55"]),
            Special("fees", "[1.5]", "{1.5}", ["[1.55]"]),
            Special("text[]", r'["a,\"}\\","NULL",null,"",1]', r'["a,\"}\\","NULL",null,"","1"]', ["1"], "to_json({})"),
            Special("text[]", '"{a,b}"', "{a,b}", []),
            Special("numeric(2, 1)[]", "[[1],[2]]", "{{1.0},{2.0}}", ["[1.55]", "[[1],[[2]]]", "[[]]"]),
            Special("stage[]", "[]", "{}", ['["lost"]']),
            Special("jsonb[]", '[[1],"a"]', '[[1],"a"]', [], "to_json({})"),
        ],
    )


def mysql_dialect(server: mysql.Server) -> Dialect:
    """MySQL or MariaDB, with the grants of the page."""

    def select(table: str, reads: list[str]) -> list[list[Any]]:
        texts = ", ".join(f"HEX(CAST({read} AS CHAR CHARACTER SET utf8mb4))" for read in reads)
        rows = [row.split("\t") for row in server.query(f"SELECT {texts} FROM {table}").splitlines()]
        return [[None if text == "NULL" else bytes.fromhex(text).decode() for text in row] for row in rows]

    special = [
        Special("DATETIME", '"2026-01-01T00:30:59.9+01:00"', "2025-12-31 23:30:59", []),
        Special("VARCHAR(2)", '"äö"', "äö", ['"ab "']),
        Special("ENUM('new', 'it''s')", '"it\'s"', "it's", ["1"]),
        # All emoji are equal in this collation.
        Special("ENUM('why?', 'ok 😀') COLLATE utf8mb4_general_ci", '"ok 😀"', "ok 😀", ['"ok 😡"', '"ok ?"']),
        Special(r"ENUM('a\nb?')", r'"a\nb?"', "a\nb?", []),
        Special("BIT(8)", "true", "1", ["256"], "{} + 0"),
        Special("INT UNSIGNED", "4294967295", "4294967295", ["-1"]),
        Special("FLOAT(4, 1)", "1.5", "1.5", ["1.55"]),
    ]
    uuid = "123e4567-e89b-12d3-a456-426614174000"
    return Dialect(
        create=lambda table, columns: server.query(
            f"SET NAMES utf8mb4; DROP TABLE IF EXISTS {table};"
            f"CREATE TABLE {table} (event_id VARCHAR(40) PRIMARY KEY, {columns}) CHARACTER SET utf8mb4;"
            f"GRANT SELECT, INSERT, UPDATE ON {table} TO pushrail"
        ),
        select=select,
        types=["DECIMAL(19, 2)", "BIGINT", "TEXT", "BOOLEAN", "DATETIME(6)", "DATE", "JSON"],
        reads={"placed": "TIMESTAMPDIFF(MICROSECOND, '1970-01-01', placed)"},
        special=special + ([Special("UUID", f'"{uuid}"', uuid, ["1"])] if isinstance(server, mariadb.Server) else []),
    )


def clickhouse_dialect(server: clickhouse.Server) -> Dialect:
    """ClickHouse. Its `JSON` type stores only objects, so `extra` is a string that the query converts."""
    dynamic = {
        "17": "Int64 17",
        "true": "Bool true",
        "1.5": "Float64 1.5",
        '"17"': "String 17",
        "[1,2]": "Array(Int64) [1,2]",
        "[1,true]": "String [1,true]",
        "99999999999999.99": "String 99999999999999.99",
    }
    with_type = "concat(dynamicType({0}), ' ', toString({0}))"
    return Dialect(
        create=lambda table, columns: server.query(
            f"CREATE OR REPLACE TABLE {table} (event_id String, {columns}) ENGINE = MergeTree ORDER BY event_id"
        ),
        select=lambda table, reads: server.rows(
            f"SELECT {', '.join(f'toString({read})' for read in reads)} FROM {table}"
        ),
        types=["Decimal(19, 2)", "Int64", "String", "Bool", "DateTime64(6)", "Date", "String"],
        reads={
            "placed": "toUnixTimestamp64Micro(placed)",
            "extra": "if(startsWith(extra, '{'), extra, concat('\"', extra, '\"'))",
        },
        special=[
            Special("Nullable(DateTime('UTC'))", '"2026-01-01T00:30:59.9+01:00"', "2025-12-31 23:30:59", ["1"]),
            Special("Nullable(DateTime64(1, 'UTC'))", '"1950-01-01T00:00:00Z"', "1950-01-01 00:00:00.0", []),
            Special("Nullable(Date)", '"2148-12-31"', "2148-12-31", ['"1969-12-31"']),
            Special("Nullable(Enum('new' = 1))", '"new"', "new", ["1"]),
            Special("UInt8 DEFAULT 3", "255", "255", ["256", "-1"]),
            Special("Nullable(UInt256)", str(2**256 - 1), str(2**256 - 1), [str(2**256)]),
            Special("Array(Nullable(UInt8))", "[1,null]", "[1,NULL]", ["[256]"]),
            Special("Map(String, Decimal(4, 1))", '{"a":1.5}', "{'a':1.5}", ['{"a":1.55}']),
            Special("JSON", '{"day":"2026/01/02"}', "2026/01/02", ["[]"], "{}.day"),
            *(Special("Dynamic", value, stored, [], with_type) for value, stored in dynamic.items()),
            Special("Variant(Bool, UInt8, String)", "true", "Bool", [], "variantType({})"),
        ],
        nullable="Nullable({})",
        required="{}",
    )


def bigquery_dialect(server: bigquery.Server) -> Dialect:
    """BigQuery's emulator."""
    return Dialect(
        create=lambda table, columns: server.rows(f"CREATE OR REPLACE TABLE shop.{table} (event_id STRING, {columns})"),
        select=lambda table, reads: server.rows(f"SELECT {', '.join(reads)} FROM shop.{table}"),
        types=["NUMERIC(19, 2)", "INT64", "STRING", "BOOL", "TIMESTAMP", "DATE", "JSON"],
        reads={"placed": "UNIX_MICROS(placed)"},
        special=[
            Special("DATETIME", '"2026-01-01T00:30:59+01:00"', "2025-12-31T23:30:59", ["1"]),
            Special("ARRAY<INT64>", "[1,9007199254740993]", "9007199254740993", ["[null]", "1"], "{}[OFFSET(1)]"),
            Special("STRUCT<a INT64>", '{"a":9007199254740993}', "9007199254740993", ["[]"], "{}.a"),
        ],
    )


def snowflake_dialect(server: snowflake.Server) -> Dialect:
    """Snowflake's emulator."""

    def run(statement: str) -> list[list[Any]]:
        result = server.run(statement, [])
        holds("rows" in result, str(result))
        return list(result["rows"])

    return Dialect(
        create=lambda table, columns: run(f"CREATE OR REPLACE TABLE {table} (event_id VARCHAR, {columns})"),
        select=lambda table, reads: run(f"SELECT {', '.join(reads)} FROM {table}"),
        types=["NUMBER(19, 2)", "NUMBER(18, 0)", "VARCHAR", "BOOLEAN", "TIMESTAMP_TZ(6)", "DATE", "VARIANT"],
        reads={"placed": "DATE_PART(epoch_microsecond, placed)"},
        special=[
            Special("TIMESTAMP_NTZ", '"2026-01-01T00:30:59+01:00"', "2025-12-31 23:30:59", ["1"]),
            Special("VARCHAR(2)", '"äö"', "äö", ['"abc"']),
        ],
    )
