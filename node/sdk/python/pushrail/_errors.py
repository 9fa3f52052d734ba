"""The SDK's error type."""

from collections.abc import Sequence
from typing import Literal

from .types import Violation

Accepted = Literal["no", "unknown"]


class PushrailError(Exception):
    """A call failed, or a webhook's signature is invalid."""

    def __init__(
        self,
        reason: str,
        message: str,
        *,
        accepted: Accepted = "no",
        violations: Sequence[Violation] = (),
        status: int | None = None,
        retry_after: float | None = None,
    ) -> None:
        super().__init__(reason, message)
        self.reason = reason
        """A stable code, such as `TENANT_NOT_FOUND`."""
        self.message = message
        """A description for people."""
        self.accepted = accepted
        """`no` if no attempt of the call had an effect, or `unknown` if one may have taken effect."""
        self.violations = list(violations)
        """All invalid fields."""
        self.status = status
        """The HTTP status, if the whole request failed with a response."""
        self.retry_after = retry_after
        """The delay that the node requested, in seconds."""
        self.idempotency_key: str | None = None
        """The idempotency key or request ID with which the call can safely be repeated."""

    @property
    def field(self) -> str | None:
        """The first invalid field."""
        return self.violations[0]["field"] if self.violations else None

    def __str__(self) -> str:
        return f"{self.reason}: {self.message}"


def invalid(field: str, description: str) -> PushrailError:
    """Creates the error for a field that the client rejects without calling the API."""
    message = f"{field}: {description}"
    return PushrailError("FIELD_INVALID", message, violations=[{"field": field, "description": description}])
