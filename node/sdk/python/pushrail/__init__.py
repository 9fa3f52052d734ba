"""Publish events to Pushrail, call its API, and verify webhook signatures."""

from ._client import AsyncPushrail, Pushrail
from ._errors import PushrailError
from ._events import BatchResult, NewEvent
from ._pages import AsyncPages, Pages
from ._webhooks import VerifiedWebhook, verify_webhook

__all__ = [
    "AsyncPages",
    "AsyncPushrail",
    "BatchResult",
    "NewEvent",
    "Pages",
    "Pushrail",
    "PushrailError",
    "VerifiedWebhook",
    "verify_webhook",
]
