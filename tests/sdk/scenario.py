"""The scenario that judges every SDK: it publishes while the leader is killed, and each event arrives with one ID.

The arguments are the SDK's `publish` program and the folder in which the SDK is installed. The SDK reaches each node
through a proxy, so that the faults happen at the worst moment: after the cluster has accepted a request, and before the
SDK has the response. An SDK passes only if it moves to another node and repeats the request with the same keys.
"""

import http.client
import json
import os
import subprocess
import sys
import threading
from collections import Counter, defaultdict
from contextlib import ExitStack
from urllib.parse import quote

from cluster import Cluster, Handler, eventually, serve, three_nodes

TENANT = "acme"
COUNT = 200
# The leader is killed when this many single events have been accepted.
KILL_AFTER = 20
PUBLISH_SECONDS = 120


class Faults:
    """Loses the response to the first batch, and kills the leader before the response to one single event."""

    def __init__(self, cluster: Cluster) -> None:
        self.cluster = cluster
        self.accepted: Counter[str] = Counter()
        self.lock = threading.Lock()

    def lose_response(self, path: str) -> bool:
        kind = "batch" if path.endswith(":batch") or path == "/v1/events:publish" else "single"
        with self.lock:
            self.accepted[kind] += 1
            if kind == "single" and self.accepted[kind] == KILL_AFTER:
                self.cluster.kill(self.cluster.leader())
                return True
            return kind == "batch" and self.accepted[kind] == 1


def proxy(address: str, faults: Faults) -> type[Handler]:
    """Forwards requests to a node. If the node is down, the proxy closes the connection without a response."""

    class Proxy(Handler):
        def do_POST(self) -> None:
            node = http.client.HTTPSConnection(address, timeout=30, context=faults.cluster.client_tls)
            try:
                node.request("POST", self.path, self.body(), dict(self.headers))
                response = node.getresponse()
                body = response.read()
            except (OSError, http.client.HTTPException):
                return
            finally:
                node.close()
            if response.status == 200 and faults.lose_response(self.path):
                return
            self.send_response_only(response.status)
            for name, value in response.getheaders():
                if name.lower() not in ("connection", "content-length", "transfer-encoding"):
                    self.send_header(name, value)
            self.send_header("Content-Length", str(len(body)))
            self.send_header("Connection", "close")
            self.end_headers()
            self.wfile.write(body)

    return Proxy


def receiver(arrived: dict[int, set[str]]) -> type[Handler]:
    """Records the IDs with which each event arrives."""

    class Receiver(Handler):
        def do_POST(self) -> None:
            arrived[json.loads(self.body())["n"]].add(self.headers["webhook-id"])
            self.send_response(204)
            self.end_headers()

    return Receiver


def stored_events(cluster: Cluster) -> list[str]:
    """Lists the IDs of the tenant's events. The list also shows a duplicate that has not been delivered yet."""
    events: list[str] = []
    path, token = f"tenants/{TENANT}/events?consistency=linearizable&page_token=", ""
    while True:
        page = cluster.api(path + quote(token))
        events += [event["event"] for event in page["events"]]
        if not (token := page["next_page_token"]):
            return events


def main(publish: str, folder: str) -> None:
    arrived: dict[int, set[str]] = defaultdict(set)
    with ExitStack() as stack:
        hook = stack.enter_context(serve(receiver(arrived)))
        cluster = stack.enter_context(three_nodes(has_tls=True))
        cluster.api("tenants", {"tenant": TENANT})
        webhook = {"destination": "hook", "kind": "webhook", "settings": {"url": f"http://{hook.address}/"}}
        cluster.api(f"tenants/{TENANT}/destinations", webhook)
        cluster.api(f"tenants/{TENANT}/routes", {"destination": "hook", "patterns": ["sdk.test"]})
        key = cluster.api("api-keys", {"api_key": "sdk", "role": "publisher", "tenant": TENANT})["secret"]
        faults, leader = Faults(cluster), cluster.leader()
        leader_first = sorted(cluster.http, key=lambda node: node != leader)
        proxies = [
            stack.enter_context(serve(proxy(cluster.http[node], faults), cluster.server_tls)) for node in leader_first
        ]
        addresses = ",".join(f"https://{server.address}" for server in proxies)

        output = subprocess.run(
            [publish, folder, addresses, TENANT, str(COUNT)],
            env=os.environ | cluster.trust_variables() | {"PUSHRAIL_API_KEY": key},
            stdout=subprocess.PIPE,
            text=True,
            timeout=PUBLISH_SECONDS,
            check=True,
        ).stdout

        assert len(cluster.http) == 2, f"the leader was not killed; the SDK sent {faults.accepted}"
        assert faults.accepted["batch"] > 1, f"no batch was repeated; the SDK sent {faults.accepted}"
        receipts = sorted((int(n), event) for n, event in map(str.split, output.splitlines()))
        assert [n for n, _ in receipts] == list(range(COUNT)), f"expected one receipt for each event:\n{output}"
        stored = eventually("the events are listed", lambda: stored_events(cluster))
        assert sorted(stored) == sorted(event for _, event in receipts), (
            f"the {len(stored)} stored events differ from the {COUNT} receipts"
        )
        eventually("all events have arrived", lambda: len(arrived) == COUNT)
        wrong = {n: (event, arrived[n]) for n, event in receipts if arrived[n] != {event}}
        assert not wrong, f"events arrived with other IDs than their receipts have: {wrong}"
    print(f"{COUNT} events arrived with one ID each, although the leader was killed")


if __name__ == "__main__":
    main(*sys.argv[1:])
