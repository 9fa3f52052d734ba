"""Checks that only apply to PostgreSQL."""

import socket
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

import page
from checks import holds
from ports import free_ports
from product import Product, eventually, started
from promises import EXISTED
from sql import BYTES, deliver, details, fails_as, first_failure, issue, public_part
from target import program
from targets.postgres import Instance, Server, as_text, without_root


def payloads(server: Server, table: str, column: str) -> dict[str, bytes]:
    """Reads an expression of type `bytea` for each event."""
    rows = server.query(f"SELECT event_id, encode({column}, 'hex') FROM {table}").splitlines()
    return {event: bytes.fromhex(payload) for event, payload in (row.split("|") for row in rows)}


@contextmanager
def pgbouncer(server: Server) -> Iterator[dict[str, Any]]:
    """Runs PgBouncer in transaction mode, and yields settings that use it."""
    [port] = free_ports(1)
    users, config, own = (server.folder / name for name in ("users", "pgbouncer.ini", "certificate"))
    users.write_text(f'"pushrail" "{server.password}"\n')
    config.write_text(
        f"[databases]\nshop = host=127.0.0.1 port={server.address[1]}\n"
        f"[pgbouncer]\nlisten_addr = 127.0.0.1\nlisten_port = {port}\nunix_socket_dir =\npool_mode = transaction\n"
        f"auth_type = scram-sha-256\nauth_file = {users}\n"
        f"client_tls_sslmode = allow\nclient_tls_cert_file = {own}\nclient_tls_key_file = {own}\n"
    )

    def listens() -> bool:
        with socket.socket() as probe:
            return probe.connect_ex(("127.0.0.1", port)) == 0

    with subprocess.Popen(without_root([program("pgbouncer", "usr/sbin"), "--quiet", str(config)])) as process:
        try:
            eventually("PgBouncer listens", listens)
            yield server.settings(("127.0.0.1", port))
        finally:
            process.kill()


def case_payload_columns(product: Product, server: Server) -> None:
    """Checks that `bytea` stores the exact bytes, also through a domain and after the column's type changes."""
    server.query("CREATE DOMAIN raw AS bytea")
    texts = [payload for payload in BYTES if payload != b"a\0b"]
    name, events = deliver(product, server, server.table("changed", "ALTER payload TYPE text"), texts)
    found = payloads(server, "changed", "convert_to(payload, 'UTF8')")
    holds([found[event] for event in events] == [as_text(payload) for payload in texts], str(found))
    for column, sent in [("bytea", BYTES), ("jsonb", [b'{"a": 1}']), ("raw", [rb'"C:\\dir"']), ("text", [rb"\x41"])]:
        server.query(f"ALTER TABLE changed ALTER payload TYPE {column} USING NULL")
        events = product.publish(name, sent)
        product.delivered(name, events)
        found = payloads(server, "changed", "payload" if column in ("bytea", "raw") else "textsend(payload::text)")
        holds([found[event] for event in events] == sent, f"{column}: {found}")
    holds(not product.failures(name), product.why(name))


def case_repeats_with_every_key(product: Product, server: Server) -> None:
    """Checks replays into tables with different primary keys.

    A replay inserts only the missing row, and reports that the other rows existed. A conflict in another unique key is
    rejected.
    """
    partitioned = page.block("postgres", "PARTITION BY")
    for table, commands in {
        "paged": partitioned,
        "readable": f"{partitioned} GRANT SELECT (accepted_at) ON history TO pushrail;",
        "stamped": partitioned.replace("accepted_at)", "at)").replace("json,", "json, at timestamptz DEFAULT now(),"),
    }.items():
        server.query(f"{commands} CREATE UNIQUE INDEX ON history_default ((payload::text));".replace("history", table))
        settings = {**server.settings(server.address), "table": table}
        name, events = deliver(product, server, settings, [b'"a"', b'"b"', b'"c"'])
        server.query(f"DELETE FROM {table} WHERE event_id = '{events[1]}'")
        product.replay(name, events)
        found = details(product, name)
        holds([EXISTED in found[event] for event in events] == [True, False, True], f"{table}: {found}")
        fails_as(product, name, {"a": "permanent rejected"})
        holds(
            server.query(f"SELECT event_id FROM {table} ORDER BY 1").split() == sorted(events), f"{table}: other rows"
        )

    name = product.destination(
        server.kind, server.table("keyless", "DROP CONSTRAINT keyless_pkey"), server.credential()
    )
    fails_as(product, name, {"a": "permanent missing"})


def case_codes_are_classified(product: Product, server: Server) -> None:
    settings = {**server.table("raising"), "batch": {"events": 1}}
    server.query(
        """
        CREATE FUNCTION fail() RETURNS trigger LANGUAGE plpgsql
        AS $$ BEGIN RAISE USING ERRCODE = NEW.payload #>> '{}'; END $$;
        CREATE TRIGGER fail BEFORE INSERT ON raising FOR EACH ROW EXECUTE FUNCTION fail();
        """
    )
    name = product.destination(server.kind, settings, server.credential())
    permanent = dict.fromkeys(["P0001", "44000", "42P01"], "permanent rejected")
    # 42P01 normally means a missing table, but when a trigger raises such a code, it may concern only one row.
    unknown = dict.fromkeys(["58030", "ZZ123"], "transient unknown")
    fails_as(product, name, {**permanent, **unknown, "40001": "transient server"})
    product.ask("destinations", "pause", name)


def case_maintenance_is_transient(product: Product, server: Server) -> None:
    """Checks that events are delivered after each maintenance state of the database ends.

    A connection that was opened while the database was read-only keeps that default, so it must not be reused.
    """
    for change, undo, code in [
        ("ALLOW_CONNECTIONS false", "ALLOW_CONNECTIONS true", "55000"),
        ("SET default_transaction_read_only = on", "RESET ALL", "25006"),
    ]:
        name = product.destination(server.kind, server.settings(server.address), server.credential())
        server.query(f"ALTER DATABASE shop {change}", "postgres")
        try:
            events = product.publish(name, [b"{}"])
            holds(code in first_failure(product, name)["detail"], product.why(name))
        finally:
            server.query(f"ALTER DATABASE shop {undo}", "postgres")
        product.delivered(name, events)


def case_standby_and_private_authority(product: Product, server: Server) -> None:
    """Checks that delivery skips a standby in a list of hosts, and follows a failover.

    Also checks that `verify-ca` verifies the certificate's issuer but not its host name.
    """
    data = server.folder / "standby"
    backup = ["-h", "127.0.0.1", "-p", str(server.address[1]), "-U", "postgres", "-c", "fast", "-N", "-D", str(data)]
    subprocess.run([server.programs / "pg_basebackup", *backup], check=True)
    (data / "standby.signal").touch()
    authority = issue(server.folder / "authority", None)
    own = issue(server.folder / "instance", authority)
    standby = Instance(server.programs, data, ssl="on", ssl_cert_file=own, ssl_key_file=own)
    try:
        settings = server.listed([("127.0.0.1", standby.port), server.address])
        settings["url"] += "?sslmode=verify-ca&target_session_attrs=read-write"
        name, events = deliver(product, server, {**settings, "ca_certificate": public_part(authority)}, [b"{}"])
        holds(events[0] in server.arrived(), "the primary does not have the event")

        standby.query("SELECT pg_promote()")
        server.query("ALTER SYSTEM SET default_transaction_read_only = on; SELECT pg_reload_conf()")
        eventually("the old primary is read-only", lambda: server.query("SHOW transaction_read_only") == "on")
        events = product.publish(name, [b"{}"])
        product.delivered(name, events)
        holds(not product.failures(name), product.why(name))
        holds(events[0] in standby.query("SELECT event_id FROM events"), "the new primary does not have the event")

        url = f"postgres://127.0.0.1:{standby.port}/shop?sslmode="
        for mode, trusted in [("verify-full", public_part(authority)), ("verify-ca", "")]:
            settings = {"url": url + mode, "table": "events", "ca_certificate": trusted}
            name = product.destination(server.kind, settings, server.credential())
            product.publish(name, [b"{}"])
            holds("certificate" in first_failure(product, name)["detail"], product.why(name))
            product.ask("destinations", "pause", name)
    finally:
        server.query("ALTER SYSTEM RESET ALL; SELECT pg_reload_conf()")
        standby.down()
    eventually("the primary accepts writes", lambda: server.query("SHOW transaction_read_only") == "off")


def case_wrong_password_in_a_list(product: Product, server: Server) -> None:
    settings = server.listed([("127.0.0.1", free_ports(1)[0]), server.address])
    fails_as(product, product.destination(server.kind, settings, server.wrong_credential()), {"a": "permanent auth"})


def case_ipv6_address_with_tls(product: Product, server: Server) -> None:
    allowed = {"PUSHRAIL_DELIVERY__ALLOWED_NETWORKS": "::1/128"}
    with started(product.binary, overrides=allowed) as node:
        deliver(node, server, server.settings(("[::1]", server.address[1])), [b"{}"])


def case_pgbouncer_logins(product: Product, server: Server) -> None:
    with pgbouncer(server) as settings:
        deliver(product, server, {**settings, "batch": {"events": 1}}, [b"{}"] * 50)
        for url, credential, outcome in [
            (settings["url"], server.wrong_credential(), "permanent auth"),
            (settings["url"], {"user": "unknown", "password": "wrong"}, "permanent auth"),
            (settings["url"].replace("shop", "unknown"), server.credential(), "permanent missing"),
        ]:
            fails_as(product, product.destination(server.kind, {**settings, "url": url}, credential), {"a": outcome})


def case_timed_out_statements_are_cancelled(product: Product, server: Server) -> None:
    """Checks that a statement blocked on a lock is cancelled when its attempt times out.

    This holds for direct connections and through PgBouncer, with or without TLS.
    """
    node = product.impatient()
    direct = server.table("locked")
    with pgbouncer(server) as pooled, server.stalled("locked"):
        urls = [one["url"] + mode for one in (direct, pooled) for mode in ("", "?sslmode=disable")]
        names = [node.destination(server.kind, {**direct, "url": url}, server.credential()) for url in urls]
        for name in names:
            node.publish(name, [b"{}"])
        for name in names:
            first_failure(node, name)
            node.ask("destinations", "pause", name)
        eventually("no statement runs", lambda: server.held()["statements"] == 0, 15)
