"""Checks that only apply to RabbitMQ: alarms, frozen servers, reserved headers and unroutable messages."""

import signal
from contextlib import closing

from checks import arrived, holds, made
from gate import Gate
from product import Event, Product, eventually
from targets.rabbitmq import Server


def case_an_alarm_leaves_one_connection_and_one_extra_copy(product: Product, server: Server) -> None:
    node = product.impatient()
    with closing(Gate(server.address)) as gate:
        name = node.destination("rabbitmq", server.settings(("127.0.0.1", gate.port)), server.credential())
        with server.stalled():
            [event] = node.publish(name, [b"{}"])

            def throttled() -> int:
                return sum(attempt["failure"]["cause"] == "throttle" for attempt in node.failures(name))

            eventually("three attempts are throttled", lambda: throttled() >= 3)
            eventually(lambda: f"one connection is open, not {gate.open}", lambda: gate.open == 1, 5)
        node.delivered(name, [event])
    # On a busy machine an attempt may time out, and each such attempt may leave one more copy of the message.
    copies, most = len(arrived(server, [event])[event]), 2 + len(node.failures(name)) - throttled()
    holds(copies <= most, f"{copies} copies")


def case_connections_to_a_frozen_server_are_closed(product: Product, server: Server) -> None:
    node = product.impatient()
    with closing(Gate(server.address)) as gate:
        name = node.destination("rabbitmq", server.settings(("127.0.0.1", gate.port)), server.credential())
        node.delivered(name, node.publish(name, [b"{}"]))
        failed = len(node.failures(name))
        server.server.send_signal(signal.SIGSTOP)
        try:
            node.publish(name, [b"{}"])
            eventually("an attempt times out", lambda: len(node.failures(name)) > failed)
            node.ask("destinations", "pause", name)
            eventually(lambda: f"all connections are closed, not {gate.open} open", lambda: gate.open == 0, 15)
        finally:
            server.server.send_signal(signal.SIGCONT)


def case_attributes_with_reserved_names_arrive(product: Product, server: Server) -> None:
    name = made(product, server)
    reserved = {"CC": "ann@example.com", "BCC": "bob@example.com", "tenant": "other"}
    ordinary = {"cc": "cy", "x-death": "no", "x-delay": "5", "expiration": "soon", "empty": "", "spaces": " a "}

    [event] = product.send(name, [Event(b"{}", reserved | ordinary)])

    product.delivered(name, [event])
    arrived(server, [event])
    found = server.stored()[event].attributes
    holds(found == ordinary | {f"attribute~{key}": value for key, value in reserved.items()}, f"{found} arrived")


def case_only_a_mandatory_message_needs_a_queue(product: Product, server: Server) -> None:
    settings = {**server.settings(server.address), "routing_key": "unbound"}
    for more, state in [({}, "dead"), ({"mandatory": False}, "delivered")]:
        name = product.destination("rabbitmq", settings | more, server.credential())
        [event] = product.publish(name, [b"{}"])
        holds(product.settled(name, [event])[event] == state, f"{more}: {product.why(name)}")


def case_a_channel_limit_is_transient(product: Product, server: Server) -> None:
    name = made(product, server)
    server.shell("""rabbitmqctl set_user_limits pushrail '{"max-channels": 0}'""")
    try:
        events = product.publish(name, [b"{}"])
        eventually("an attempt fails", lambda: bool(product.failures(name)))
    finally:
        server.shell("rabbitmqctl clear_user_limits pushrail all")
    product.delivered(name, events)
