"""Runs the commands of node/docs/single-node.md, and grows a single node to three as the runbook describes."""

import json
import shutil
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

from commands import DEPLOY, Page, eventually, fails, step
from customer import Customer
from machines import GATEWAY, NETWORK, Server
from runbook import FOLDER, GROWTH, Runbook

SECRETS = "/var/lib/pushrail/data/secrets"
# The tests of a release run the blocks under this heading in a real container.
CONTAINER = "In a container"


def in_a_terminal(page: Page, server: Server) -> None:
    """Follows the sections that run the binary without a configuration."""
    key = "export PUSHRAIL_API_KEY_FILE=pushrail-data/secrets/first-key"

    def start() -> None:
        server.shell("rm pushrail.log")
        allow = f"PUSHRAIL_DELIVERY__ALLOWED_NETWORKS={NETWORK}"
        server.shell(f"{allow} {page.block('Start').strip()} >pushrail.log 2>&1 & echo $! >pid")
        eventually("the node is ready", lambda: "single node is ready" in server.shell("cat pushrail.log"))

    def stop() -> None:
        server.shell("kill -9 $(cat pid)")
        eventually("the node has exited", lambda: server.shell("flock --nonblock pushrail-data echo free"))

    received: list[str] = []

    class Receiver(BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            self.rfile.read(int(self.headers["content-length"]))
            received.append(self.headers["webhook-id"])
            self.send_response(204)
            self.end_headers()

        def log_message(self, format: str, *args: Any) -> None:
            pass

    receiver = ThreadingHTTPServer((GATEWAY, 0), Receiver)
    threading.Thread(target=receiver.serve_forever, daemon=True).start()

    server.shell(f"RECEIVER_URL=http://{GATEWAY}:{receiver.server_port}/\n{page.block('In CI')}echo $! >pid")
    eventually("the event arrives", lambda: received)
    event = received[0]
    server.shell(page.block("Start", 1))
    server.shell(f"{key}\n{page.block('Back up and restore')}")

    stop()
    server.shell(f"mv pushrail-data lost\n{page.block('Back up and restore', 1)}")
    start()
    server.shell(f"{key}\n{page.block('Back up and restore', 2)}")
    server.shell(f"{key}; pushrail events get {event} --tenant acme")
    server.shell(f"{key}; pushrail publish --tenant acme --type order.paid --data 1")
    eventually("the restored node delivers", lambda: len(set(received)) == 2)
    stop()


def as_a_service(page: Page, book: Runbook) -> None:
    server = book.servers[1]
    server.shell(f"""sed -i 's|^allowed_networks = .*|allowed_networks = ["{NETWORK}"]|' /etc/pushrail/node.toml""")
    server.shell(page.block("As a service on Debian"))

    def pushrail(args: str) -> str:
        flags = f"--server https://localhost:7400 --ca-file {SECRETS}/ca.crt --api-key-file {SECRETS}/first-key"
        return server.shell(f"pushrail {args} {flags}")

    def hosts() -> list[str]:
        return [server.name]

    book.customer = Customer(pushrail, hosts, server.path(f"{SECRETS}/ca.crt"))
    book.customer.check_nothing_lost()
    assert server.shell(f"stat -c %a {SECRETS}/* | sort -u") == "600\n"
    assert server.shell(f"cat {SECRETS}/first-key").strip() not in server.shell("journalctl -u pushrail")
    assert "refused" in fails(lambda: book.admin.shell(f"</dev/tcp/{server.name}/7401"))


def grow(book: Runbook) -> None:
    first, customer = book.servers[1], book.customer
    second, third = book.new_hosts(2, 3).split()
    book.paste("First start")
    assert "no single node" in fails(lambda: book.paste(GROWTH, 0, second))
    first.shell("echo PUSHRAIL_LOG__LEVEL=info >>/etc/pushrail/environment")
    assert "node.toml" in fails(lambda: book.paste(GROWTH, 0, first.name))
    first.shell("sed -i /LOG__LEVEL/d /etc/pushrail/environment")
    customer.leave_one_waiting()

    # The customer keeps its API key and its trusted CA throughout.
    with customer.publishing():
        book.paste(GROWTH, 0, first.name)
        book.paste("Add a node", answers=f"2 {second}")
        book.paste("Add a node", answers=f"3 {third}")
        book.paste(GROWTH, 1)

    book.check_members(1, 2, 3)
    customer.hosts = book.hosts
    customer.check_protected(book.admin.path(f"{FOLDER}/admin.key").read_text())
    eventually("doctor finds nothing", lambda: json.loads(book.pushrail("doctor -o json"))["findings"] == [])
    assert first.shell("ls /etc/pushrail/secrets") == "ca.crt\ncredential-keys\nnode.crt\nnode.key\n"
    assert not first.path(SECRETS).exists()


def lose_the_first_disk(book: Runbook) -> None:
    """Checks that the other nodes have all events, and that a forgotten flag forms no second cluster."""
    first = book.servers[1]
    first.shell("""systemctl stop pushrail; rm -r /var/lib/pushrail/data
        echo PUSHRAIL_SINGLE_NODE=true >>/etc/pushrail/environment""")
    fails(lambda: first.shell("systemctl start pushrail"))
    assert book.unit(1, "ExecMainStatus") == "2"
    assert first.shell("ls -A /var/lib/pushrail/data") == ""
    book.customer.check_nothing_lost()


def test() -> None:
    page, book = Page(DEPLOY.parent / "node/docs/single-node.md"), Runbook("single.test")
    with step("single node: in a terminal"):
        book.package("pushrail.deb", 1)
        book.new_hosts(1)
        shutil.copy(book.admin.path(f"{FOLDER}/pushrail.deb"), book.servers[1].path("/var/cache"))
        book.servers[1].shell("apt-get install --yes /var/cache/pushrail.deb; rm /var/cache/pushrail.deb")
        in_a_terminal(page, book.servers[1])
    with step("single node: as a service"):
        as_a_service(page, book)
    with step("single node: grow to three"):
        grow(book)
        lose_the_first_disk(book)
    for server in (book.admin, *book.servers.values()):
        server.power_off()
    untested = {block for block in page.untested if block[0] != CONTAINER}
    untested |= {block for block in book.page.untested if block[0] == GROWTH}
    assert not untested, f"blocks without a test: {untested}"
