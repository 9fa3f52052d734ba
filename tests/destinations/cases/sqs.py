"""Checks of transient SQS and STS errors, long session tokens, and the limit of ten attributes per message."""

import json

from checks import arrived, holds, made
from product import Event, Product, eventually
from receiver import Answer
from targets.sqs import Server, error

EXPIRED = "Signature expired: 20260101T000000Z is now earlier than 20260101T001000Z (20260101T002500Z - 15 min.)"


def failed_entry(code: str, sender_fault: bool) -> Answer:
    """A response that rejects the only message of a batch."""
    entry = {"Id": "0", "Code": code, "Message": "Rejected.", "SenderFault": sender_fault}
    return Answer(200, json.dumps({"Successful": [], "Failed": [entry]}).encode())


def state_after(product: Product, server: Server, name: str, response: Answer) -> str:
    """The final state of an event whose first attempt gets this response."""
    with server.responding(response):
        [event] = product.publish(name, [b"{}"])
        eventually("an attempt fails", lambda: any(one["event"] == event for one in product.failures(name)))
    return product.settled(name, [event])[event]


def case_transient_errors(product: Product, server: Server) -> None:
    """A server fault, an expired token and an expired signature are retried. A sender fault is not."""
    name = made(product, server)
    responses = [
        failed_entry("NewError", sender_fault=False),
        error("ExpiredTokenException"),
        error("InvalidSignatureException", EXPIRED),
        error("KMS.ThrottlingException"),
        failed_entry("NewError", sender_fault=True),
    ]
    states = [state_after(product, server, name, response) for response in responses]
    holds(states == ["delivered"] * 4 + ["dead"], f"{states}")


def case_transient_errors_of_a_role(product: Product, server: Server) -> None:
    """Checks that an expired token or signature is retried when STS reports it while a role is assumed."""
    settings = {**server.settings(server.address), "role": server.role}
    for code, message in [("ExpiredToken", "Expired."), ("SignatureDoesNotMatch", EXPIRED)]:
        name = product.destination("sqs", settings, server.credential())
        body = f"<ErrorResponse><Error><Code>{code}</Code><Message>{message}</Message></Error></ErrorResponse>"
        holds(state_after(product, server, name, Answer(403, body.encode())) == "delivered", product.why(name))


def case_long_session_token(product: Product, server: Server) -> None:
    """Checks that a session token of 4,096 bytes is accepted and sent without truncation."""
    token = "IQoJb3Jp" * 512
    name = product.destination("sqs", server.settings(server.address), {**server.credential(), "session_token": token})
    with server.responding(Answer(200, b'{"Successful":[{"Id":"0"}]}')):
        product.delivered(name, product.publish(name, [b"{}"]))
    holds(any(one.headers.get("x-amz-security-token") == token for one in server.front.requests), "it was not sent")


def case_seven_attributes(product: Product, server: Server) -> None:
    """Checks that an attribute with a reserved name does not take one of the message's limited attribute slots."""
    name = made(product, server)
    fitting = {f"note_{number}": "x" for number in range(7)}
    [event] = product.send(name, [Event(b"{}", {"event_id": "other", **fitting})])
    product.delivered(name, [event])
    arrived(server, [event])
    holds(server.stored()[event].attributes == fitting, f"{server.stored()[event].attributes}")
