"""Runs each command block of deploy/runbook.md unchanged, over the lifetime of one cluster.

Each simulated machine has a fresh Debian with systemd and ssh. Pushrail is installed from its package, and no machine
can see the source checkout.
"""

import json
import os
import shlex
import shutil
from collections.abc import Callable
from functools import partial

import prometheus
from commands import DEPLOY, SCRATCH, Page, eventually, fails, run, step
from customer import Customer
from machines import NETWORK, Server

FOLDER = "/srv/cluster"
STEPS = "/usr/share/pushrail/runbook.sh"
# keys.py runs the blocks under these headings, in parallel and on a cluster of its own.
ROTATION, LEAK = "Rotate the key ring", "Leaked administrator's key"
# single.py runs the blocks under this heading.
GROWTH = "Grow a single node"
# backups.py runs the blocks under this heading.
S3 = "Backups in S3"
HALF_BROKEN, BROKEN_NETWORK = "A node is half-broken", "The network is slow or broken"
AWAITS_RESUME = 'ALERTS{alertname="PushrailAwaitsResume", alertstate="firing"}'


class Runbook:
    """Plays an operator who runs the runbook on the admin machine, and tracks the machines set up so far."""

    def __init__(self, domain: str = "test") -> None:
        self.domain = domain
        self.page = Page(DEPLOY / "runbook.md")
        self.admin = Server(f"admin.{domain}")
        self.folder = FOLDER
        self.admin.path(FOLDER).mkdir()
        self.servers: dict[int, Server] = {}
        self.customer: Customer

    def paste(self, title: str, block: int = 0, answers: str = "") -> str:
        commands = shlex.quote(self.page.block(title, block))
        return self.admin.shell(f"cd {self.folder}; bash -c {commands} <<<{shlex.quote(answers)}")

    def pushrail(self, args: str) -> str:
        return self.admin.shell(f"cd {self.folder}; . {STEPS}; pushrail {args}")

    def hosts(self) -> list[str]:
        return [file.read_text().strip() for file in sorted(self.admin.path(f"{self.folder}/nodes").iterdir())]

    def new_hosts(self, *numbers: int) -> str:
        self.servers |= {number: Server(f"host-{number}.{self.domain}") for number in numbers}
        return " ".join(self.servers[number].name for number in numbers)

    def check_members(self, *numbers: int) -> None:
        """Checks that the cluster directory and the cluster's status both list exactly these hosts."""
        status = self.pushrail("cluster status -o json")
        assert self.hosts() == [self.servers[number].name for number in numbers]
        assert {number for number, server in self.servers.items() if server.name in status} == set(numbers), status

    def unit(self, number: int, name: str) -> str:
        return self.servers[number].run("systemctl", "show", "pushrail", "--value", "--property", name).strip()

    def package(self, name: str, revision: int) -> None:
        settings = [f"REVISION={revision}", f"TMPDIR={SCRATCH}", "DPKG_DEB_COMPRESSOR_TYPE=none"]
        run("env", *settings, DEPLOY / "debian/build", self.admin.path(f"{FOLDER}/{name}"), os.environ["PUSHRAIL"])

    def running_revision(self, number: int) -> str:
        """Checks that the node runs the installed binary, and returns the revision of its package."""
        server = self.servers[number]
        assert server.run("readlink", f"/proc/{self.unit(number, 'MainPID')}/exe") == "/usr/bin/pushrail\n"
        return server.run("dpkg-query", "--show", "pushrail").strip().rpartition("-")[2]


def quick_start(book: Runbook) -> None:
    """Starts three nodes from the package in the cluster directory, and allows deliveries to the test network."""
    book.paste("First start")
    allow = f's|^allowed_networks = .*|allowed_networks = ["{NETWORK}"]|'
    book.admin.shell(f"sed '{allow}' /etc/pushrail/node.toml >{FOLDER}/node.toml")
    book.paste("First start", 1, book.new_hosts(1, 2, 3))
    book.customer = Customer(book.pushrail, book.hosts, book.admin.path(f"{FOLDER}/certs/ca.crt"))


def first_start(book: Runbook) -> None:
    book.package("pushrail.deb", 1)
    book.paste("First start")
    assert book.admin.shell("systemd-analyze verify --man=no pushrail.service 2>&1") == ""
    book.paste("First start", 1, book.new_hosts(1, 2, 3))

    book.check_members(1, 2, 3)
    book.customer = Customer(book.pushrail, book.hosts, book.admin.path(f"{FOLDER}/certs/ca.crt"))
    book.customer.check_protected(book.admin.path(f"{FOLDER}/admin.key").read_text())
    assert book.servers[1].shell("ls /etc/pushrail/secrets") == "ca.crt\ncredential-keys\nnode.crt\nnode.key\n"
    assert book.unit(1, "UnitFileState") == "enabled"
    assert "has a cluster" in fails(lambda: book.paste("First start", 1, "host-1.test"))


def change_the_configuration(book: Runbook) -> None:
    file = book.admin.path(f"{FOLDER}/node.toml")
    text = file.read_text()
    file.write_text(text + "mistake = 1\n")
    assert "mistake" in fails(lambda: book.paste("Change the configuration"))
    assert book.servers[1].shell("cat /etc/pushrail/node.toml") == text

    file.write_text(text.replace("allowed_networks = []", f'allowed_networks = ["{NETWORK}"]'))
    book.paste("Change the configuration")
    book.customer.check_nothing_lost()


def add_a_node(book: Runbook) -> None:
    host = book.new_hosts(4)
    # The runbook logs in to this host as a user other than root, and so must use sudo.
    book.servers[4].shell("""useradd --create-home --password '*' ann; mv .ssh ~ann; chown -R ann ~ann
        echo 'ann ALL=NOPASSWD: ALL' >/etc/sudoers.d/ann""")
    book.admin.shell(f"printf 'Host {host}\\nUser ann\\n' >>.ssh/config")
    assert "already been used" in fails(lambda: book.paste("Add a node", answers=f"2 {host}"))
    assert "another node" in fails(lambda: book.paste("Add a node", answers="4 host-2.test"))
    with book.customer.publishing():
        book.paste("Add a node", answers=f"4 {host}")
    book.check_members(1, 2, 3, 4)


def remove_a_node(book: Runbook) -> None:
    with book.customer.publishing():
        book.paste("Remove a node", answers="3")
    book.check_members(1, 2, 4)
    book.servers[3].shell("dpkg --purge pushrail; ls /var/lib/pushrail/data/* /etc/pushrail/secrets/credential-keys")
    book.servers.pop(3).power_off()


def replace_a_node(book: Runbook) -> None:
    with book.customer.publishing():
        book.servers[2].power_off()
        book.paste("Replace a node", answers=f"2\n5 {book.new_hosts(5)}")
    book.check_members(1, 4, 5)


def monitor(book: Runbook) -> None:
    book.paste("Monitor")
    prometheus.start(book.admin.path(f"{FOLDER}/monitoring"))
    prometheus.shows("sum(up) == 3")
    for flags in ("events list --tenant acme", "tenants delete acme --yes"):
        assert "can only read metrics" in fails(partial(book.pushrail, f"{flags} --api-key-file prometheus.key"))


def renew_certificates(book: Runbook) -> None:
    before = prometheus.query('max(pushrail_certificate_end_timestamp_seconds{kind="peer"})')[0]["value"][1]
    book.paste("Renew certificates")
    prometheus.shows(f"min(pushrail_certificate_end_timestamp_seconds) > {before}")


def damaged_data(book: Runbook) -> None:
    book.package("new.deb", 2)
    with book.customer.publishing():
        book.servers[4].shell("systemctl stop pushrail; find /var/lib/pushrail/data -name CURRENT -exec shred -x {} +")
        fails(lambda: book.servers[4].shell("systemctl start pushrail"))
        assert (book.unit(4, "ExecMainStatus"), book.unit(4, "SubState")) == ("65", "failed")
        prometheus.raises("NodeDown")
        # No block of the runbook stops a second node while one is down.
        assert "node 4 is not ready" in fails(lambda: book.paste("Upgrade"))
        assert "node 4 is not ready" in fails(lambda: book.paste("Damaged data", answers="5"))

        book.paste("Damaged data", answers="4")


def snapshot_does_not_fit(book: Runbook) -> None:
    title = "A snapshot does not fit"
    assert "node 4 is ready" in fails(lambda: book.paste(title, answers="4"))
    with book.customer.publishing():
        book.servers[4].shell("systemctl stop pushrail; touch /var/lib/pushrail/data/old")
        book.paste(title, answers="4")
    assert book.servers[4].shell("find /var/lib/pushrail -maxdepth 2 -name old") == ""


def upgrade(book: Runbook) -> None:
    with book.customer.publishing():
        book.paste("Upgrade")
        assert [book.running_revision(number) for number in (1, 4, 5)] == ["2"] * 3
        book.paste("Upgrade", 1, "4")
        assert book.running_revision(4) == "1"
        book.paste("Upgrade", 2)


def full_disk(book: Runbook) -> None:
    def is_refused() -> bool:
        try:
            book.customer.publish()
        except Exception as failure:
            return "DISK_RESERVE" in str(failure)
        return False

    four, five = book.servers[4], book.servers[5]
    with book.customer.publishing():
        four.resize_disk(shutil.disk_usage(four.disk).used + 2**24)
        prometheus.raises("DiskFull")
        fails(lambda: four.shell("cat /dev/zero >/var/lib/pushrail/other"))
        eventually("node 4 ends", lambda: book.unit(4, "ExecMainStatus") == "74")
    five.resize_disk(2**29)
    eventually("publishes are refused", is_refused)
    prometheus.raises("DiskReserveReached")

    assert "/var/lib/pushrail/other" in book.paste("Full disk")
    book.paste("Full disk", 2, "acme 14d")
    for server in (four, five):
        server.resize_disk(2**37)
    book.paste("Full disk", 1)
    book.customer.check_nothing_lost()


def check_the_cluster(book: Runbook) -> None:
    assert book.paste("Check the cluster").count("active (running)") == 3
    assert "acme" in book.paste("Check the cluster", 1)


def broken_link(book: Runbook) -> None:
    status = json.loads(book.pushrail("cluster status -o json"))
    leader = status["leader_node"] or 1
    first, second = sorted({1, 4, 5} - {leader})

    def isolate(state: str) -> None:
        """Isolated ports of a bridge can reach all ports except each other."""
        for number in (first, second):
            run("bridge", "link", "set", "dev", f"port{book.servers[number].number}", "isolated", state)

    isolate("on")
    eventually("the link is shown", lambda: f'unreachable{{peer="{second}"}} 1' in book.paste(BROKEN_NETWORK))
    assert "pushrail_raft_sync_delay_seconds" in book.paste(HALF_BROKEN)
    assert f"not safe to stop node {leader}" in fails(lambda: book.paste(HALF_BROKEN, 1, str(leader)))
    isolate("off")
    eventually("the link works", lambda: book.pushrail("doctor"))
    book.paste(HALF_BROKEN, 1, str(first))


def backup(book: Runbook) -> None:
    # A backup does not need the administrator's key.
    book.admin.shell(f"cd {FOLDER}; mv admin.key admin.away")
    book.paste("Backup")
    book.admin.shell(f"cd {FOLDER}; mv admin.away admin.key")
    assert "can only take backups" in fails(lambda: book.pushrail("tenants list --api-key-file backup.key"))
    prometheus.check_queries()


def lost_majority(book: Runbook) -> None:
    # Two of four nodes survive. The best node to restore from is node 4, which is not the first in the list.
    book.paste("Add a node", answers=f"6 {book.new_hosts(6)}")
    assert "has a majority" in fails(lambda: book.paste("Lost majority", 1, "4"))
    assert "has a majority" in fails(lambda: book.paste("Lost majority", 2, "4"))
    event = book.customer.leave_one_waiting()
    eventually(
        "node 4 has it", lambda: book.pushrail(f"events get {event} --tenant acme --server https://host-4.test:7400")
    )
    for number in (5, 6):
        book.servers[number].crash()
    prometheus.shows('ALERTS{alertname=~"PushrailMajorityDown|PushrailNoLeader"}')
    eventually("the leases end", lambda: book.admin.shell(f"cd {FOLDER}; . {STEPS}; no_majority; echo none"))
    assert "active (running)" in fails(lambda: book.paste("Check the cluster"))

    eventually("the links are shown", lambda: 'unreachable{peer="5"} 1' in book.paste(BROKEN_NETWORK))

    assert "no node is ready" in fails(lambda: book.paste("Replace a node", answers="4\n7 host-4.test"))
    assert "node 5 failed to start" in book.paste("Lost majority")
    # Both survivors and the backup show their position.
    facts = [line.split()[0] for line in book.paste("Lost majority", 1, "1 4").splitlines() if line.startswith("log_")]
    assert facts == ["log_term", "log_leader", "log_index"] * 3, facts
    book.paste("Lost majority", 2, "4 1")
    book.paste("Add a node", answers=f"7 {book.new_hosts(7)}")
    assert "shop" in book.paste("Complete a restored cluster")
    prometheus.shows(AWAITS_RESUME)
    book.paste("Complete a restored cluster", 1, "yes")

    book.check_members(1, 4, 7)
    book.customer.check_nothing_lost()
    book.paste("Backup")


def restore(book: Runbook) -> None:
    customer = book.customer
    customer.leave_one_waiting()
    book.paste("Backup")
    book.paste("Restore", answers=book.new_hosts(8, 9, 10))
    book.folder += "/restored"
    assert "shop" in book.paste("Complete a restored cluster")

    book.check_members(8, 9, 10)
    assert "not resumed" in fails(lambda: book.paste("Complete a restored cluster", 1, "no"))
    assert "API_KEY_INVALID" in fails(customer.publish)
    assert not any(book.servers[number].address in customer.sent for number in (8, 9, 10))
    prometheus.shows(f"absent({AWAITS_RESUME})")
    book.paste("Monitor")
    book.admin.shell(f"cp {book.folder}/monitoring/{{targets.yml,prometheus.key}} {FOLDER}/monitoring")
    prometheus.shows(AWAITS_RESUME)

    for number in (1, 4, 7):
        book.servers[number].power_off()
    book.paste("Complete a restored cluster", 1, "yes")
    customer.check_nothing_lost()
    prometheus.shows(f"absent({AWAITS_RESUME})")


def replace_a_node_on_its_own_host(book: Runbook) -> None:
    # The nodes 2 and 3 run on the hosts 9 and 10. Host 9 is reinstalled, and node 3 is still running.
    assert "already been used" in fails(lambda: book.paste("Replace a node", answers="3\n3 host-10.test"))
    book.servers[9].shell("systemctl stop pushrail; dpkg --purge pushrail; rm -rf /etc/pushrail /var/lib/pushrail/*")
    assert "not safe" in fails(lambda: book.paste("Replace a node", answers="3\n5 host-10.test"))
    with book.customer.publishing():
        book.paste("Replace a node", answers="2\n4 host-9.test")
        book.paste("Replace a node", answers="3\n5 host-10.test")

    book.check_members(8, 9, 10)
    assert book.admin.shell(f"ls {book.folder}/nodes").split() == ["1", "4", "5"]
    assert [book.unit(number, "UnitFileState") for number in (9, 10)] == ["enabled"] * 2
    book.servers[10].shell("ls -d /var/lib/pushrail/aside-*")


SECTIONS: list[Callable[[Runbook], None]] = [
    first_start,
    change_the_configuration,
    add_a_node,
    remove_a_node,
    replace_a_node,
    monitor,
    renew_certificates,
    damaged_data,
    snapshot_does_not_fit,
    upgrade,
    full_disk,
    check_the_cluster,
    broken_link,
    backup,
    lost_majority,
    restore,
    replace_a_node_on_its_own_host,
]


def test() -> None:
    book = Runbook()
    try:
        for section in SECTIONS:
            with step("runbook: " + section.__name__.replace("_", " ")):
                section(book)
    except Exception as error:
        for server in book.servers.values():
            if server.process.poll() is None:
                error.add_note(f"{server.name}:\n{server.shell('journalctl -o cat -n 8 -u pushrail')}")
        raise
    untested = {block for block in book.page.untested if block[0] not in (ROTATION, LEAK, GROWTH, S3)}
    assert not untested, f"blocks without a test: {untested}"
