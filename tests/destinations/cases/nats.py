"""Checks that only apply to NATS: duplicates, size limits, leaf nodes, TLS first, error codes and server lists."""

import json
import socket
import ssl
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing, contextmanager, suppress
from select import select

from nats.errors import Error
from nats.js.api import StreamConfig

from certificate import certificate
from checks import arrived, holds, made
from gate import Gate
from ports import free_ports
from product import Event, Product, eventually
from targets.nats import Process, Server, documented_stream, event_id

JETSTREAM = "jetstream { store_dir: data }"


@contextmanager
def listening(serve: Callable[[socket.socket], None]) -> Iterator[tuple[str, int]]:
    """Serves each connection to the returned address in a thread."""
    address = ("127.0.0.1", free_ports(1)[0])

    def handle(client: socket.socket) -> None:
        with client, suppress(OSError):
            serve(client)

    def accept() -> None:
        with suppress(OSError):
            while True:
                threading.Thread(target=handle, args=(listener.accept()[0],), daemon=True).start()

    with socket.create_server(address) as listener:
        threading.Thread(target=accept, daemon=True).start()
        yield address
        listener.shutdown(socket.SHUT_RDWR)


def forward(client: socket.socket, address: tuple[str, int]) -> None:
    """Copies bytes between a client and a server until one of them closes."""
    with socket.create_connection(address) as server:
        while True:
            for source in select([client, server], [], [])[0]:
                if not (data := source.recv(65_536)):
                    return
                (server if source is client else client).sendall(data)


def stand_in(respond: Callable[[bytes], bytes]) -> Callable[[socket.socket], None]:
    """Returns a fake NATS server that accepts any login, and replies to each message with `respond(reply_subject)`."""

    def serve(client: socket.socket) -> None:
        client.sendall(b'INFO {"headers":true,"max_payload":1048576}\r\n')
        with client.makefile("rb") as lines:
            for line in lines:
                match line.split():
                    case [b"PING"]:
                        client.sendall(b"PONG\r\n")
                    case [b"HPUB" | b"PUB", _, reply, *_, size]:
                        lines.read(int(size) + 2)
                        client.sendall(respond(reply))

    return serve


def reaches_stream(nats: Process) -> bool:
    """Whether a stream acknowledges a message that is published to this server."""
    try:
        nats.call(lambda jetstream: jetstream.publish("order.probe"))
    except Error:
        return False
    return True


def case_two_subjects_on_one_stream_are_both_stored(product: Product, server: Server) -> None:
    subjects = ["order.billing", "order.shipping", "order.shipping"]
    settings = server.settings(server.address)
    names = [product.destination("nats", settings | {"subject": one}, server.credential()) for one in subjects]
    for name in names[1:]:
        product.ask("routes", "create", "--pattern", f"{names[0]}.**", "--destination", name)

    [event] = product.publish(names[0], [b"{}"])

    for name in names:
        product.delivered(name, [event])
    found = [message for message in server.nats.messages() if event_id(message) == event]
    holds(sorted(message.subject for message in found) == subjects, f"{found}")
    holds(found[0].headers["Nats-Msg-Id"] == event, "the first copy does not have the event's id")


def case_repeats_leave_one_extra_copy(product: Product, server: Server) -> None:
    with closing(Gate(server.address)) as gate:
        name = product.destination("nats", server.settings(("127.0.0.1", gate.port)), server.credential())
        product.delivered(name, product.publish(name, [b"{}"]))
        gate.lose_answers(1)
        events = product.publish(name, [b"{}"] * 5)
        product.delivered(name, events)
        product.replay(name, events)
        product.replay(name, events)

    found = arrived(server, events)
    holds(all(len(found[event]) == 2 for event in events), f"{[len(found[event]) for event in events]} copies")


def case_a_repeat_of_the_largest_message_is_stored(product: Product, server: Server) -> None:
    with closing(Process(server.folder / "largest", JETSTREAM)) as nats:
        nats.add_stream(documented_stream())
        name = product.destination("nats", {"url": nats.url, "subject": "order.a"}, {})
        events = product.publish(name, [b"{}"])
        product.delivered(name, events)
        [first] = nats.messages()
        size = len("NATS/1.0\r\n\r\n{}") + sum(len(f"{key}: {value}\r\n") for key, value in first.headers.items())
        exact = documented_stream().evolve(max_msg_size=size)
        nats.call(lambda jetstream: jetstream.update_stream(exact))

        product.replay(name, events)

        holds(len(nats.messages()) == 2, "the replay was not stored")


def case_headers_arrive_unchanged(product: Product, server: Server) -> None:
    name = made(product, server)
    reserved = {"tenant": "other", "Nats-Expected-Stream": "other", "Content-Type": "other"}
    ordinary = {"name": 'Ada "Müller" 100%', "empty": ""}
    content_type = "text/plain; charset=utf-8"

    [event] = product.send(name, [Event(b"hello", reserved | ordinary, content_type=content_type)])

    product.delivered(name, [event])
    [message] = [message for message in server.nats.messages() if event_id(message) == event]
    holds(message.headers["content-type"] == content_type, f"{message.headers}")
    expected = ordinary | {f"attribute~{key}": value for key, value in reserved.items()}
    holds(server.stored()[event].attributes == expected, f"{message.headers}")


def case_an_accounts_size_limit_rejects_only_the_large_event(product: Product, server: Server) -> None:
    account = "{ jetstream: enabled, limits: { max_payload: 2048 }, users: [{ user: reader, password: reader }] }"
    with closing(Process(server.folder / "limited", f"{JETSTREAM}\naccounts {{ SHOP: {account} }}")) as nats:
        nats.add_stream(documented_stream())
        login = {"user": "reader", "password": "reader"}
        name = product.destination("nats", {"url": nats.url, "subject": "order.a"}, login)

        events = product.publish(name, [b"{}"] * 10 + [b"x" * 4000] + [b"{}"] * 9)

        states = product.settled(name, events, 15)
        holds([event for event in events if states[event] == "dead"] == [events[10]], product.why(name))
        holds(len(nats.messages()) == 19, "some events were stored twice")


def case_a_leaf_node_without_its_hub_is_transient(product: Product, server: Server) -> None:
    port = free_ports(1)[0]
    remote = f'leafnodes {{ reconnect: 1, remotes: [{{ url: "nats://127.0.0.1:{port}" }}] }}'
    # The first of these servers does not identify itself as a leaf node. Pushrail treats its missing stream as
    # transient only if a delivery has succeeded there before, so the test delivers an event before the hub stops.
    configs = [JETSTREAM, "jetstream { store_dir: data, domain: edge }", f"server_name: edge\n{JETSTREAM}", ""]
    with ExitStack() as stack:

        def started(folder: str, config: str) -> Process:
            return stack.enter_context(closing(Process(server.folder / folder, config)))

        hub = started("hub", f'{JETSTREAM}\nleafnodes {{ listen: "127.0.0.1:{port}" }}')
        hub.add_stream(documented_stream())
        leaves = [started(f"leaf{index}", f"{config}\n{remote}") for index, config in enumerate(configs)]
        names = [product.destination("nats", {"url": leaf.url, "subject": "order.a"}, {}) for leaf in leaves]
        eventually("the leaf node reaches the stream", lambda: reaches_stream(leaves[0]))
        product.delivered(names[0], product.publish(names[0], [b"{}"]))
        hub.close()
        leaves[0].logs("Leafnode connection closed")

        events = {name: product.publish(name, [b"{}"]) for name in names}

        eventually("each has a failed attempt", lambda: all(product.failures(name) for name in names))
        hub.start()
        for name in names:
            product.delivered(name, events[name])


def case_a_deleted_stream_is_permanent(product: Product, server: Server) -> None:
    server.nats.add_stream(StreamConfig(name="DELETED", subjects=["nowhere.deleted"]))
    settings = server.settings(server.address) | {"subject": "nowhere.deleted"}
    name = product.destination("nats", settings, server.credential())
    product.delivered(name, product.publish(name, [b"{}"]))
    server.nats.call(lambda jetstream: jetstream.delete_stream("DELETED"))

    [event] = product.publish(name, [b"{}"])

    holds(product.settled(name, [event], 15)[event] == "dead", product.why(name))


def case_tls_may_come_first_or_after_a_slow_greeting(product: Product, server: Server) -> None:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(certificate())

    def tls_first(client: socket.socket) -> None:
        with context.wrap_socket(client, server_side=True) as encrypted:
            forward(encrypted, server.address)

    def slow(client: socket.socket) -> None:
        # Delay the server's greeting for longer than Pushrail waits for it before starting the TLS handshake.
        time.sleep(0.6)
        forward(client, server.address)

    for serve, scheme in [(tls_first, "tls"), (tls_first, "nats"), (slow, "tls"), (slow, "nats")]:
        with listening(serve) as (host, port):
            settings = server.settings(server.address) | {"url": f"{scheme}://{host}:{port}"}
            name = product.destination("nats", settings, server.credential())
            product.delivered(name, product.publish(name, [b"{}"]), 15)


def case_unknown_errors_are_transient(product: Product, server: Server) -> None:
    def error(status: int, code: int) -> dict[str, object]:
        return {"error": {"code": status, "err_code": code}, "stream": "EVENTS", "seq": 0}

    bodies = [error(400, 19999), error(429, 10210), error(500, 10118)]

    def respond(reply: bytes) -> bytes:
        body = json.dumps(bodies.pop() if bodies else {"stream": "EVENTS", "seq": 1}).encode()
        return b"MSG %s 1 %d\r\n%s\r\n" % (reply, len(body), body)

    with listening(stand_in(respond)) as (host, port):
        name = product.destination("nats", {"url": f"nats://{host}:{port}"}, {})
        product.delivered(name, product.publish(name, [b"{}"]))


def case_a_server_that_only_accepts_logins_is_avoided(product: Product, server: Server) -> None:
    node = product.impatient()
    for respond in [lambda _: b"", lambda reply: b"HMSG %s 1 16 16\r\nNATS/1.0 503\r\n\r\n\r\n" % reply]:
        with listening(stand_in(respond)) as (host, port):
            settings = {"url": f"nats://{host}:{port},127.0.0.1:{server.address[1]}", "subject": "order.a"}
            name = node.destination("nats", settings, server.credential())
            node.delivered(name, node.publish(name, [b"{}"]), 15)
