"""Checks of Google's workload identity federation, and of Entra ID with a federated credential or a client secret."""

import json
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from typing import Any, cast

import token_clients
from checks import arrived, holds
from objects import Store
from product import Product, eventually
from receiver import Answer, Request
from target import NotHere, Target
from targets import azure_blob, bigquery
from token_services import (
    CLIENT_ID,
    PROVIDER,
    SERVICE_ACCOUNT,
    TENANT_ID,
    Entra,
    Google,
    TokenService,
    oauth_error,
    parameters,
)

SCOPES = {
    "gcs": "https://www.googleapis.com/auth/devstorage.read_write",
    "bigquery": "https://www.googleapis.com/auth/bigquery",
}


@dataclass
class Trial:
    """A destination whose endpoint is a mock token service."""

    product: Product
    target: Target
    mock: TokenService
    settings: dict[str, Any]
    credential: dict[str, Any]

    def __post_init__(self) -> None:
        self.name = self.product.destination(self.target.kind, self.settings, self.credential)

    def publish(self, count: int = 1) -> list[str]:
        """Publishes events, and returns their ids."""
        return self.product.publish(self.name, [b"{}"] * count)

    def matches_the_sdk(self, sdk: Callable[[], None]) -> None:
        """Events arrive with one token, which Pushrail requested just as the vendor's library does."""
        self.mock.token_requests.clear()
        for count in (3, 1):
            events = self.publish(count)
            self.product.delivered(self.name, events)
        arrived(self.target, events)
        ours = [essence(request) for request in self.mock.token_requests]
        self.mock.token_requests.clear()
        sdk()
        theirs = [essence(request) for request in self.mock.token_requests]
        holds(ours == theirs, self.masked(f"Pushrail sent {ours}, but the SDK sent {theirs}"))

    def renews_its_token(self) -> None:
        """A rejected token is replaced within the attempt, and an expired one before the next request."""
        self.mock.valid.clear()
        self.mock.lifetime = 0
        self.product.delivered(self.name, self.publish())
        before = len(self.mock.token_requests)
        self.product.delivered(self.name, self.publish())
        holds(len(self.mock.token_requests) > before, "an expired token was used")
        holds(not self.product.failures(self.name), self.product.why(self.name))

    def survives_an_outage(self) -> None:
        """An event waits while the token service is unavailable. Requires that no token is cached."""
        self.mock.script = lambda _: oauth_error(503, "temporarily_unavailable", "Try again.")
        events = self.publish()
        eventually("an attempt has failed", lambda: "server" in self.product.causes(self.name))
        self.mock.script = lambda _: None
        self.product.delivered(self.name, events)

    def shows_no_token(self) -> None:
        """No token is shown, whichever request's response repeats it. Requires that no token is cached."""
        for ending in ["/token", *([":generateAccessToken"] if "service_account" in self.settings else []), None]:

            def echo(request: Request, ending: str | None = ending) -> Answer | None:
                if not (request.path.endswith(ending) if ending else not self.mock.is_token_request(request)):
                    return None
                # Servers often shorten a long token before they quote it.
                recent = " ".join(secret[:-5] if len(secret) > 100 else secret for secret in self.mock.secrets)
                answer = oauth_error(400, "invalid_request", f"You sent {recent}")
                return answer._replace(headers={"x-ms-error-code": recent})

            self.mock.script = echo
            self.is_masked(self.tested)
            self.is_masked(self.attempted)
        self.mock.script = lambda _: None

    def tested(self) -> str:
        """Tests the destination, and returns the output."""
        done = self.product.run("destinations", "test", self.name, "-o", "json")
        return done.stdout + done.stderr

    def attempted(self) -> str:
        """Sends an event, and returns the record of its attempt."""
        self.product.settled(self.name, self.publish())
        return json.dumps(self.product.attempts(self.name)[0])

    def is_masked(self, action: Callable[[], str]) -> None:
        """Checks that neither an action's output nor the node's log has a token that the mock saw during it."""
        self.mock.secrets.clear()
        shown = action()
        holds("You sent ***" in shown, self.masked(f"the masked response is not shown: {shown}"))
        shown += self.product.log.read_text()
        holds(not any(secret[:-20][-24:] in shown for secret in self.mock.secrets), "a token is shown")

    def is_denied(self, advice: str) -> None:
        """An event becomes a dead letter, and its attempt says what to fix."""
        states = self.product.settled(self.name, self.publish())
        why = self.product.why(self.name)
        holds(set(states.values()) == {"dead"} and why.startswith("auth") and advice in why, f"{states}; {why}")

    def masked(self, text: str) -> str:
        """Removes the tokens from a failure's message."""
        for secret in self.mock.secrets:
            text = text.replace(secret, "***")
        return text


def essence(request: Request) -> dict[str, Any]:
    """The parts of a token request that the service acts on. `client_info` only adds a field to the response."""
    return {
        "line": f"{request.method} {request.path}",
        "content-type": request.headers["content-type"],
        "authorization": request.headers.get("authorization", "").partition(" ")[0],
        "body": {name: value for name, value in parameters(request).items() if name != "client_info"},
    }


@contextmanager
def serving(service: type[TokenService], product: Product, target: Target) -> Iterator[TokenService]:
    """Runs a mock token service in front of the target's emulator."""

    def forward(request: Request) -> Answer:
        if target.kind == "bigquery":
            return cast(bigquery.Server, target).front.beyond(request)
        store = cast(Store, target)
        store.uploads.setdefault(store.name_of(request), len(store.uploads))
        if target.kind == "azure_blob":
            # Azurite accepts bearer tokens only over TLS, so use a shared access signature instead.
            signature = cast(azure_blob.Server, target).signature(write=True)
            headers = {name: value for name, value in request.headers.items() if name != "authorization"}
            request = request._replace(path=f"{request.path}?{signature}", headers=headers)
        return store.front.beyond(request)

    mock = service(product.issuer_url, product.subject("acme"), forward)
    try:
        yield mock
    finally:
        mock.receiver.down()


def google(product: Product, target: Target) -> None:
    """Workload identity federation works with direct access, and with a service account."""
    if target.kind not in SCOPES:
        raise NotHere
    with serving(Google, product, target) as mock:
        settings = {**target.settings(mock.address), "workload_identity_provider": PROVIDER}
        if target.kind == "bigquery":
            settings["project"] = "acme-prod"
        direct = Trial(product, target, mock, settings, {})
        direct.matches_the_sdk(lambda: token_clients.google(mock, SCOPES[target.kind], impersonates=False))

        trial = Trial(product, target, mock, {**settings, "service_account": SERVICE_ACCOUNT}, {})
        trial.matches_the_sdk(lambda: token_clients.google(mock, SCOPES[target.kind], impersonates=True))
        trial.renews_its_token()
        trial.survives_an_outage()
        trial.shows_no_token()

        other = {**settings, "service_account": f"other-{SERVICE_ACCOUNT}"}
        Trial(product, target, mock, other, {}).is_denied("roles/iam.workloadIdentityUser")
        mock.subject = "another tenant"
        trial.is_denied("attribute condition")


def entra_trial(product: Product, target: Target, mock: TokenService, credential: dict[str, Any]) -> Trial:
    """Creates an `azure_blob` destination that gets its tokens from the mock."""
    entra = {"endpoint": f"{mock.origin}/acme", "tenant_id": TENANT_ID, "client_id": CLIENT_ID}
    return Trial(product, target, mock, {**target.settings(target.address), **entra}, credential)


def azure(product: Product, target: Target) -> None:
    """A federated credential of Entra ID works, and events wait until it is active."""
    if target.kind != "azure_blob":
        raise NotHere
    with serving(Entra, product, target) as mock:
        trial = entra_trial(product, target, mock, {})
        trial.matches_the_sdk(lambda: token_clients.azure(mock, None))
        trial.renews_its_token()
        trial.survives_an_outage()
        trial.shows_no_token()
        mock.subject = "another tenant"
        events = trial.publish()
        eventually("an attempt says what to check", lambda: "federated credential" in product.why(trial.name))
        mock.subject = product.subject("acme")
        product.delivered(trial.name, events)


def client_secret(product: Product, target: Target) -> None:
    """A client secret of Entra ID works, and a rotation can replace it with a federated credential."""
    if target.kind != "azure_blob":
        raise NotHere
    with serving(Entra, product, target) as mock:
        entra_trial(product, target, mock, {"client_secret": "not-the-secret"}).is_denied("the secret's value")
        trial = entra_trial(product, target, mock, {"client_secret": Entra.client_secret})
        trial.matches_the_sdk(lambda: token_clients.azure(mock, Entra.client_secret))
        trial.renews_its_token()
        trial.shows_no_token()
        holds(not mock.assertion, "the issuer's token was sent although the destination has a secret")

        removed = json.dumps({"client_secret": ""})
        product.ask("destinations", "rotate", trial.name, "--credential-file", "-", "--overlap", "0s", stdin=removed)
        product.delivered(trial.name, trial.publish())
        holds(bool(mock.assertion), "the removed secret is still used")
