"""Tests the verification of signatures that the Standard Webhooks reference library creates."""

import base64
from datetime import UTC, datetime, timedelta

import pytest
from pushrail import PushrailError, verify_webhook
from standardwebhooks import Webhook

SECRET, OTHER = ("whsec_" + base64.b64encode(byte * 32).decode() for byte in (b"a", b"b"))
BODY = '{"name": "Zoë"}'


def signed(age: int = 0, prefix: str = "Webhook-") -> dict[str, str]:
    time = datetime.now(UTC) - timedelta(seconds=age)
    signature = "v1a,AAAA " + Webhook(SECRET).sign("evt_1", time, BODY)
    return {f"{prefix}Id": "evt_1", f"{prefix}Timestamp": str(int(time.timestamp())), f"{prefix}Signature": signature}


def test_any_signature_may_match_any_secret() -> None:
    assert verify_webhook([OTHER, SECRET], BODY.encode(), signed()).id == "evt_1"
    assert verify_webhook(SECRET, BODY, signed(400, "svix-"), tolerance=500, header_prefix="svix-").id == "evt_1"
    assert verify_webhook("plain:" + "a" * 32, BODY, signed()).id == "evt_1"


@pytest.mark.parametrize(
    ("secret", "body", "age", "changed"),
    [
        (OTHER, BODY, 0, {}),
        (SECRET, BODY + " ", 0, {}),
        (SECRET, BODY, 310, {}),
        (SECRET, BODY, -310, {}),
        (SECRET, BODY, 0, {"Webhook-Id": "evt_2"}),
        (SECRET, BODY, 0, {"Webhook-Timestamp": "9" * 5000}),
        (SECRET, BODY, 0, {"Webhook-Signature": ""}),
        (SECRET, BODY, 0, {"Webhook-Signature": "v1,ü\udc80"}),
    ],
)
def test_a_changed_or_old_webhook_is_rejected(secret: str, body: str, age: int, changed: dict[str, str]) -> None:
    with pytest.raises(PushrailError, match="SIGNATURE_INVALID"):
        verify_webhook(secret, body, signed(age) | changed)


@pytest.mark.parametrize("secret", ["", "whsec_", "whsec_not base64", "plain:"])
def test_a_malformed_secret_is_the_callers_error(secret: str) -> None:
    with pytest.raises(ValueError, match="whsec_"):
        verify_webhook(secret, BODY, signed())
