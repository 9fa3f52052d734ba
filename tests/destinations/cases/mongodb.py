"""Checks that only apply to MongoDB."""

from bson import Decimal128, Int64

from checks import holds, made
from product import Product, eventually
from promises import EXISTED
from targets.mongodb import Server


def is_retried(product: Product, server: Server, commands: list[str], code: int, labels: list[str]) -> None:
    """Checks that an event is delivered once the server stops failing these commands."""
    name = made(product, server)
    with server.failing(commands, code, labels):
        events = product.publish(name, [b"{}"])
        eventually(f"an attempt fails with {code}", lambda: bool(product.failures(name)))
    product.delivered(name, events)


def case_transient_and_unknown_codes_are_retried(product: Product, server: Server) -> None:
    for code in (133, 11601, 7_654_321):
        is_retried(product, server, ["insert"], code, [])


def case_a_retryable_label_overrides_the_code(product: Product, server: Server) -> None:
    is_retried(product, server, ["insert"], 2, ["RetryableWriteError"])


def case_a_shutdown_during_the_login_is_retried(product: Product, server: Server) -> None:
    is_retried(product, server, ["saslContinue"], 91, [])


def case_numbers_get_a_type_that_holds_them(product: Product, server: Server) -> None:
    expected = {
        "117.63331139400017": 117.63331139400017,
        "2147483648": Int64(2**31),
        "9999999999999999999": Decimal128("9999999999999999999"),
        "12345678901234567890.10": Decimal128("12345678901234567890.10"),
        "1e400": Decimal128("1e400"),
        "7" * 35: "7" * 35,
    }
    name = made(product, server)
    [event] = product.publish(name, [f"[{','.join(expected)}]".encode()])
    product.delivered(name, [event])
    found = server.set.root.shop.events.find_one(event)["payload"]
    holds(repr(found) == repr(list(expected.values())), f"{found!r} was stored")


def case_a_repeat_is_no_violation_of_another_unique_index(product: Product, server: Server) -> None:
    shop = server.set.root.shop
    shop.command("create", "clustered", clusteredIndex={"key": {"_id": 1}, "unique": True})
    for collection in ("unique", "clustered"):
        shop[collection].create_index("payload.order", unique=True)
        settings = {**server.settings(server.address), "collection": collection}
        name = product.destination(server.kind, settings, server.credential())
        events = product.publish(name, [b'{"order":17}'])
        product.delivered(name, events)
        product.replay(name, events)
        details = [attempt["detail"] for attempt in product.attempts(name)]
        holds(details == [EXISTED, ""], f"{collection}: the attempts say {details}")


def case_a_document_that_an_index_rejects_is_a_dead_letter(product: Product, server: Server) -> None:
    indexed = server.set.root.shop.indexed
    for keys in ([("payload.a", 1), ("payload.b", 1)], [("payload.place", "2dsphere")], [("payload.hash", "hashed")]):
        indexed.create_index(keys)
    settings = {**server.settings(server.address), "collection": "indexed"}
    name = product.destination(server.kind, settings, server.credential())
    events = product.publish(name, [b'{"a":[1],"b":[2]}', b'{"place":"here"}', b'{"hash":[1]}', b"{}"])
    states = product.settled(name, events)
    holds([states[event] for event in events] == ["dead"] * 3 + ["delivered"], f"{states}; {product.why(name)}")


def case_a_batch_that_outgrows_a_command_is_split(product: Product, server: Server) -> None:
    # This batch has 3 MB of JSON, which takes 18 MB as BSON. MongoDB limits a command to 16 MiB.
    settings = {**server.settings(server.address), "collection": "wide", "batch": {"events": 12, "wait": "10s"}}
    name = product.destination(server.kind, settings, server.credential())
    product.delivered(name, product.publish(name, [b"[" + b"0," * 125_000 + b"0]"] * 12), 60)
    holds(server.set.root.shop.wide.count_documents({}) == 12, "documents are missing")
