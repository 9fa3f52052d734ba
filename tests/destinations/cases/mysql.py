"""Checks that only apply to MySQL."""

from collections.abc import Iterator
from contextlib import contextmanager

from certificate import certificate
from checks import holds
from product import Product, eventually
from promises import EXISTED
from sql import BYTES, deliver, details, fails_as, first_failure, issue, public_part
from target import NotHere
from targets import mariadb
from targets.mysql import Server


@contextmanager
def setting(server: Server, name: str, value: int) -> Iterator[None]:
    """Changes a global variable until the block exits."""
    server.query(f"SET GLOBAL {name} = {value}")
    try:
        yield
    finally:
        server.query(f"SET GLOBAL {name} = DEFAULT")


def case_maintenance_is_transient(product: Product, server: Server) -> None:
    """Checks that events are delivered after each maintenance state of the server ends.

    A connection that was opened while the server was read-only keeps that default, so it must not be reused.
    """
    states = [("tx_read_only", 1, 1792)]
    if not isinstance(server, mariadb.Server):
        states = [("transaction_read_only", 1, 1792), ("offline_mode", 1, 3032)]
    for variable, value, code in [*states, ("max_prepared_stmt_count", 0, 1461)]:
        name = product.destination(server.kind, server.settings(server.address), server.credential())
        with setting(server, variable, value):
            events = product.publish(name, [b"{}"])
            holds(str(code) in first_failure(product, name)["detail"], product.why(name))
        product.delivered(name, events)


def case_codes_are_classified(product: Product, server: Server) -> None:
    """Checks that an unknown MySQL error number is transient, unless its SQLSTATE class is permanent."""
    signals = {
        "'HY000' SET MYSQL_ERRNO = 9001": "transient unknown",
        "'42000' SET MYSQL_ERRNO = 9002": "transient unknown",
        "'40001'": "transient unknown",
        "'22003' SET MYSQL_ERRNO = 9003": "permanent rejected",
        "'23000' SET MYSQL_ERRNO = 9004": "permanent rejected",
        "'45000'": "permanent rejected",
    }
    settings = {**server.table("signals"), "batch": {"events": 1}}
    cases = " ".join(f"WHEN '\"{index}\"' THEN SIGNAL SQLSTATE {signal};" for index, signal in enumerate(signals))
    trigger = f"CREATE TRIGGER fail BEFORE INSERT ON signals FOR EACH ROW CASE NEW.payload {cases} END CASE"
    server.query(f"DELIMITER //\n{trigger}//")
    name = product.destination(server.kind, settings, server.credential())
    fails_as(product, name, {str(index): outcome for index, outcome in enumerate(signals.values())})
    product.ask("destinations", "pause", name)


def case_values_are_rejected_and_not_changed(product: Product, server: Server) -> None:
    """Checks that values are rejected if the server's default SQL mode would truncate or alter them."""
    column = "MODIFY payload VARCHAR(20) CHARACTER SET latin1, ADD CHECK (payload <> '\"checked\"')"
    name, [event] = deliver(product, server, server.table("narrow", column), ["ä".encode()])
    fails_as(product, name, {"x" * 20: "permanent too_large", "checked": "permanent rejected"})
    dead = product.publish(name, ["語".encode()])
    holds(product.settled(name, dead) == {dead[0]: "dead"}, "a character was replaced")
    holds(server.arrived("narrow") == {event: [b"\xe4"]}, str(server.arrived("narrow")))

    name, _ = deliver(product, server, server.table("documents", "MODIFY payload JSON"), ['{"a":"😀"}'.encode()])
    dead = product.publish(name, [b"not JSON"])
    holds(product.settled(name, dead) == {dead[0]: "dead"}, "a JSON column accepted other text")


def case_blob_gets_the_bytes(product: Product, server: Server) -> None:
    _, events = deliver(product, server, server.table("blobs", "MODIFY payload LONGBLOB"), BYTES)
    found = server.arrived("blobs")
    holds([found[event] for event in events] == [[payload] for payload in BYTES], str(found))


def case_repeats_in_a_partitioned_table(product: Product, server: Server) -> None:
    key = "DROP PRIMARY KEY, ADD PRIMARY KEY (event_id, accepted_at) PARTITION BY KEY (accepted_at) PARTITIONS 2"
    settings = {**server.table("history", key), "batch": {"events": 3, "wait": "10s"}}
    name, events = deliver(product, server, settings, [b"{}"] * 3)
    holds(not any(details(product, name).values()), str(details(product, name)))
    server.query(f"DELETE FROM history WHERE event_id = '{events[1]}'")
    product.replay(name, events)
    holds(set(details(product, name).values()) == {f"2 of 3 rows {EXISTED}"}, str(details(product, name)))
    holds(server.arrived("history") == {event: [b"{}"] for event in events}, str(server.arrived("history")))


def case_conflict_leaves_the_other_row(product: Product, server: Server) -> None:
    """Checks that a conflict in a unique column other than the id is rejected, even if the id column is LONGTEXT."""
    keys = "DROP PRIMARY KEY, MODIFY event_id LONGTEXT, ADD UNIQUE (event_id(40)), ADD UNIQUE (payload(40))"
    name, [event] = deliver(product, server, server.table("wide", keys), [b'"same"'])
    fails_as(product, name, {"same": "permanent rejected"})
    holds(list(server.arrived("wide")) == [event], "the other row was changed")


def case_timed_out_statement_is_killed(product: Product, server: Server) -> None:
    node = product.impatient()
    kills = "SHOW GLOBAL STATUS LIKE 'Com_kill'"
    before = server.query(kills)
    name = node.destination(server.kind, server.settings(server.address), server.credential())
    with server.stalled():
        events = node.publish(name, [b"{}"])
        eventually("the server gets a KILL", lambda: server.query(kills) != before)
    node.delivered(name, events)


def case_lock_wait_without_a_second_connection(product: Product, server: Server) -> None:
    """Checks that the server ends a lock wait itself if Pushrail cannot open a connection for `KILL QUERY`."""
    node = product.impatient()
    server.query("CREATE USER single WITH MAX_USER_CONNECTIONS 1; GRANT SELECT, INSERT, UPDATE ON events TO single")
    name = node.destination(server.kind, server.settings(server.address), {"user": "single"})
    with server.stalled():
        node.publish(name, [b"{}"])
        first_failure(node, name)
        node.ask("destinations", "pause", name)
        running = "SELECT id FROM information_schema.processlist WHERE user = 'single' AND info IS NOT NULL"
        eventually("no statement runs", lambda: not server.query(running), 15)


def case_generated_certificate(product: Product, server: Server) -> None:
    """Checks TLS with the certificate that MySQL generates, which has its own CA and names no host."""
    if isinstance(server, mariadb.Server):
        raise NotHere
    data = server.folder / "data"
    use = "SET GLOBAL ssl_ca = '{}', GLOBAL ssl_cert = '{}', GLOBAL ssl_key = '{}'; ALTER INSTANCE RELOAD TLS"
    url, authority = server.settings(server.address)["url"], (data / "ca.pem").read_text()
    other = public_part(issue(server.folder / "other", None))
    server.query(use.format(data / "ca.pem", data / "server-cert.pem", data / "server-key.pem"))
    try:
        verified = {"url": f"{url}?ssl-mode=VERIFY_CA", "table": "events", "ca_certificate": authority}
        deliver(product, server, verified, [b"{}"])
        for change in [{"url": url}, {"url": url, "ca_certificate": ""}, {"ca_certificate": other}]:
            name = product.destination(server.kind, {**verified, **change}, server.credential())
            product.publish(name, [b"{}"])
            failed = first_failure(product, name)
            holds("ssl-mode" in failed["detail"] and "TLS" in failed["failure"]["why"], str(failed))
            product.ask("destinations", "pause", name)
    finally:
        server.query(use.format(certificate(), server.certificate, server.certificate))
