"""Checks `sqs` without a stored key. moto's STS accepts any token, so a mock in front of it verifies each token with
PyJWT and applies the trust policy of the setup steps."""

import json
import re
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from datetime import UTC, datetime, timedelta
from typing import Any

import boto3
import jwt

import issuer
from checks import arrived, holds
from front import Front
from product import Product, eventually
from receiver import Answer, Request
from sts import ACTION, echoes, form, other_tenant, same_as_botocore, shows_none_of, steps, sts_error
from target import NotHere, Target
from targets.sqs import ACCOUNT, REGION, Server, error


class Service:
    """SQS with an STS that trusts Pushrail's issuer."""

    def __init__(self, product: Product, server: Server) -> None:
        self.product, self.server = product, server
        self.front = Front(server.address, self.respond)
        self.origin = f"http://127.0.0.1:{self.front.port}"
        keyless = {"authentication": "web_identity", "role": server.role}
        self.settings: dict[str, Any] = {**server.settings(self.front.address, "events"), **keyless}
        # The steps for Amazon. Nothing is sent to this URL.
        amazon = steps(product, "sqs", {"url": f"https://sqs.{REGION}.amazonaws.com/{ACCOUNT}/events", **keyless})
        [self.trust] = json.loads(next(code for code in amazon if "Federated" in code))["Statement"]
        self.lifetime = timedelta(hours=1)
        # Every token that arrived, and every secret that was issued.
        self.secrets: list[str] = []
        self.instead_of_sts: Callable[[], Answer] | None = None
        self.instead_of_sqs: Callable[[], Answer | None] | None = None

    def exchanges(self) -> list[Request]:
        """Returns the requests to STS."""
        return [request for request in self.front.requests if form(request)]

    def respond(self, request: Request) -> Answer | None:
        """Responds as STS, or returns `None` to pass the request on to SQS."""
        if not form(request):
            return self.instead_of_sqs() if self.instead_of_sqs else None
        token = form(request)["WebIdentityToken"]
        self.secrets.append(token)
        if self.instead_of_sts:
            return self.instead_of_sts()
        try:
            claims = issuer.verify(token, self.product.issuer_url, self.origin)
        except jwt.PyJWTError as why:
            return sts_error("InvalidIdentityToken", str(why))
        # Amazon's audience never reaches a mock, so the policy's audience stands for the origin that was verified.
        provider = claims["iss"].partition("://")[2]
        matching = {
            "Effect": "Allow",
            "Action": f"sts:{ACTION}",
            "Principal": {"Federated": f"arn:aws:iam::{ACCOUNT}:oidc-provider/{provider}"},
            "Condition": {"StringEquals": {f"{provider}:aud": "sts.amazonaws.com", f"{provider}:sub": claims["sub"]}},
        }
        if self.trust != matching:
            return sts_error("AccessDenied", f"Not authorized to perform sts:{ACTION}", 403)
        return self.keys()

    def keys(self) -> Answer:
        """Gets keys of the role from moto, which later checks the signatures that are made with them."""
        user = self.server.credential()
        session = boto3.Session(user["access_key_id"], user["secret_access_key"], region_name=REGION)
        sts = session.client("sts", endpoint_url=self.server.behind)
        keys = sts.assume_role(RoleArn=self.server.role, RoleSessionName="mock")["Credentials"]
        self.secrets += [keys["SecretAccessKey"], keys["SessionToken"]]
        keys["Expiration"] = (datetime.now(UTC) + self.lifetime).isoformat()
        elements = "".join(f"<{name}>{value}</{name}>" for name, value in keys.items())
        result = f"<{ACTION}Result><Credentials>{elements}</Credentials></{ACTION}Result>"
        return Answer(200, f"<{ACTION}Response>{result}</{ACTION}Response>".encode())


@contextmanager
def serving(product: Product, server: Target) -> Iterator[Service]:
    """Runs the service until the block exits."""
    if not isinstance(server, Server):
        raise NotHere
    service = Service(product, server)
    try:
        yield service
    finally:
        service.front.down()


def delivery(product: Product, server: Target) -> None:
    """Concurrent requests share one exchange, keys are renewed, and the trust policy rejects another tenant."""
    with serving(product, server) as service:
        name = product.destination("sqs", {**service.settings, "batch": {"events": 1}}, {})
        events = product.publish(name, [b"{}"] * 8)
        product.delivered(name, events)
        arrived(server, events)
        holds(len(service.exchanges()) == 1, f"{len(service.exchanges())} exchanges")

        service.lifetime = timedelta(seconds=1)
        brief = product.destination("sqs", service.settings, {})

        def is_renewed() -> bool:
            product.delivered(brief, product.publish(brief, [b"{}"]))
            return len(service.exchanges()) >= 3

        eventually("the keys are renewed", is_renewed)
        holds(not product.failures(brief), product.why(brief))
        same_as_botocore(service.exchanges(), service.server.role)

        stranger = other_tenant(product)
        name = stranger.destination("sqs", service.settings, {})
        [event] = stranger.publish(name, [b"{}"])
        holds(stranger.settled(name, [event])[event] == "dead", "another tenant's event was delivered")
        holds("trust policy" in stranger.why(name), stranger.why(name))


def replaces_rejected_keys(product: Product, server: Target) -> None:
    """Keys that the queue no longer accepts are replaced at once, and the request is signed again."""
    revoked = "not authorized to perform: sqs:sendmessage with an explicit deny in an identity-based policy"
    with serving(product, server) as service:
        for code, message in [("InvalidClientTokenId", "invalid"), ("AccessDenied", revoked)]:
            # Only the destination's first keys are rejected.
            first, rejection = len(service.exchanges()) + 1, error(code, message)._replace(status=403)

            def from_sqs(first: int = first, rejection: Answer = rejection) -> Answer | None:
                return rejection if len(service.exchanges()) == first else None

            service.instead_of_sqs = from_sqs
            name = product.destination("sqs", service.settings, {})
            events = product.publish(name, [b"{}"])
            product.delivered(name, events)
            arrived(server, events)
            holds(not product.failures(name), product.why(name))


def errors(product: Product, server: Target) -> None:
    """Each error of STS has the right class, and says what to fix."""
    responses = [
        (sts_error("InvalidIdentityToken", "No OpenIDConnect provider found in your account"), "permanent", "create"),
        (sts_error("InvalidIdentityToken", "Incorrect token audience"), "permanent", "client ID"),
        (sts_error("InvalidIdentityToken", "Couldn't retrieve verification key"), "transient", "issuer's URL"),
        (sts_error("IDPCommunicationError", ""), "transient", "issuer's URL"),
        (sts_error("ExpiredTokenException", ""), "transient", "clock"),
        (sts_error("RegionDisabledException", "", 403), "permanent", "activate STS"),
        (sts_error("Throttling", "Rate exceeded"), "transient", "throttling"),
        (Answer(404), "permanent", "supports this action"),
        (Answer(200, b"<Credentials><AccessKeyId>ASIA"), "transient", "without keys"),
    ]
    with serving(product, server) as service:
        name = product.destination("sqs", service.settings, {})
        for response, expected, advice in responses:
            service.instead_of_sts = lambda response=response: response
            shown = product.run("destinations", "test", name, "-o", "json").stdout
            holds(bool(re.search(f'"class": ?"{expected}"', shown)) and advice in shown, shown)
    # `AssumeRole`, which a destination with a stored key calls, has its own classification.
    front = Front(server.address, lambda _: Answer(200, b"<Credentials><AccessKeyId>ASIA"))
    try:
        settings = {**server.settings(front.address), "role": service.server.role}
        name = product.destination("sqs", settings, server.credential())
        shown = product.run("destinations", "test", name, "-o", "json").stdout
        holds(bool(re.search('"class": ?"transient"', shown)) and "no keys" in shown, shown)
    finally:
        front.down()


def no_secret_shown(product: Product, server: Target) -> None:
    """Neither a test nor an attempt shows a token or a temporary secret that STS or the queue repeats."""
    with serving(product, server) as service:

        def from_sts() -> Answer:
            token = service.secrets[-1]
            return sts_error(token[-60:], echoes([token]))

        def from_sqs() -> Answer:
            secrets = service.secrets[-3:]
            response = error(secrets[0][-200:], f"repeated: {echoes(secrets[::-1])}")
            return response._replace(headers={"x-token": secrets[0][:300], "x-secret": secrets[1]})

        service.instead_of_sqs = from_sqs
        shown: list[object] = []
        for service.instead_of_sts in [from_sts, None]:
            name = product.destination("sqs", service.settings, {})
            shown.append(product.run("destinations", "test", name, "-o", "json").stdout)
            product.settled(name, product.publish(name, [b"{}"]))
            shown.append(product.attempts(name))
        holds("repeated: ***" in json.dumps(shown[-1]), "the queue's response is not in the attempt")
        shows_none_of(service.secrets, shown)
