"""The scenario with all of the chart's options."""

import base64
import re
import ssl
import threading
from concurrent.futures import ThreadPoolExecutor
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

import yaml

from commands import DEPLOY, eventually, fails, step
from control_plane import CORE, call, items
from customer import https
from installation import Installation
from kubelet import Kubelet
from machines import GATEWAY
from values import PLATFORM


def options(kubelet: Kubelet) -> None:
    on = {"enabled": True}
    with step("five nodes with all options, on IPv6"):
        site = Installation(
            kubelet,
            replicas=5,
            certManager=on | {"dnsNames": ["events.example.com"]},
            serviceMonitor=on | {"labels": {"release": "prometheus"}},
            prometheusRule=on | {"labels": {"release": "prometheus"}},
            networkPolicy=on | {"clients": [{"namespaceSelector": {"matchLabels": {"team": "shop"}}}]},
            ingress=on | {"host": "events.example.com", "className": "nginx", "tlsSecretName": "events"},
            image={"pullSecrets": ["registry"]},
            tolerations=[{"key": "dedicated", "operator": "Exists"}],
            nodeSelector={"kubernetes.io/os": "linux"},
            **PLATFORM,
            **example(),
        )
        kubelet.ipv6 = True
        site.shell("kubectl create namespace pushrail")
        site.shell("kubectl -n pushrail create secret generic pushrail --from-file=secrets/{first-key,credential-keys}")
        (site.folder / "secrets/otel.env").write_text("OTEL_EXPORTER_OTLP_HEADERS=x-api-key=letmein\n")
        (site.folder / "secrets/client-secret").write_text("the client's secret\n")
        site.paste("Traces and single sign-on")
        exports = collect_traces()
        with ThreadPoolExecutor(1) as pool:
            command = pool.submit(site.paste, "Install")
            # On an IPv6-only cluster, Services use IPv6 by default. This API server prefers IPv4.
            for service in ("pushrail", "pushrail-nodes"):
                patch = {"spec": {"ipFamilyPolicy": "RequireDualStack"}}
                eventually(service, lambda: call("PATCH", f"{CORE}/services/{service}", patch))  # noqa: B023
            command.result()
        site.paste("Replace the bootstrap key")
        assert len(site.members()) == 5
        (site.folder / "secrets/ca.crt").write_text(secret({"name": "pushrail-tls", "key": "ca.crt"}))
        site.customer().check_nothing_lost()
        site.paste("Backup")
    with step("the ServiceMonitor's settings reach the metrics"):
        site.paste("Options")
        monitor = call("GET", "/apis/monitoring.coreos.com/v1/namespaces/pushrail/servicemonitors/pushrail")["spec"]
        selector = ",".join(f"{key}%3D{value}" for key, value in monitor["selector"]["matchLabels"].items())
        (service,), (endpoint,) = items(f"{CORE}/services?labelSelector={selector}"), monitor["endpoints"]
        (port,) = (port["port"] for port in service["spec"]["ports"] if port["name"] == endpoint["port"])
        assert service["spec"]["publishNotReadyAddresses"]
        trust = ssl.create_default_context(cadata=secret(endpoint["tlsConfig"]["ca"]["secret"]))
        key = f"Bearer {secret(endpoint['authorization']['credentials']).strip()}"
        host = endpoint["tlsConfig"]["serverName"]
        eventually("metrics", lambda: "pushrail_raft_" in https(host, port, "/metrics", trust, authorization=key))
        assert "403" in fails(lambda: https(host, port, "/v1/tenants", trust, authorization=key))
    with step("traces and single sign-on are configured"):
        eventually("traces", lambda: ("/v1/traces", "letmein") in exports)
        assert "https://events.example.com/console/sign-on" in https(host, port, "/console/sign-in", trust)


def secret(reference: dict[str, str]) -> str:
    return base64.b64decode(call("GET", f"{CORE}/secrets/{reference['name']}")["data"][reference["key"]]).decode()


def example() -> Any:
    """Returns the guide's values for traces and sign-on, with addresses in the test network."""
    (text,) = re.findall(r"```yaml\n(.*?)```", (DEPLOY / "kubernetes/README.md").read_text(), re.S)
    return yaml.safe_load(text.replace("collector.monitoring", GATEWAY).replace("login.example.com", f"{GATEWAY}:4319"))


def collect_traces() -> list[tuple[str, str]]:
    """Starts a collector, and returns the list to which it adds each request's path and API key."""
    requests: list[tuple[str, str]] = []

    class Collector(BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            self.rfile.read(int(self.headers["content-length"]))
            requests.append((self.path, self.headers["x-api-key"]))
            self.send_response(200)
            self.end_headers()

        def log_message(self, format: str, *args: Any) -> None:
            pass

    threading.Thread(target=ThreadingHTTPServer((GATEWAY, 4318), Collector).serve_forever, daemon=True).start()
    return requests
