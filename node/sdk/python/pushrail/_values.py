"""Converts an application's values to JSON.

Invariant: a value that `json.dumps` accepts keeps its bytes. A node compares them when an idempotency key is repeated.
"""

import dataclasses
import json
from collections.abc import Callable, Mapping, Set
from contextlib import suppress
from datetime import date, datetime, time, timedelta
from decimal import Decimal
from enum import Enum
from typing import Any, TypeAlias
from uuid import UUID

from ._errors import invalid

Id: TypeAlias = str | int | UUID
Seconds: TypeAlias = float | timedelta
Encoder: TypeAlias = Callable[[Any], object]


def payload_json(data: object, encoder: Encoder | None) -> bytes:
    """Encodes an event's data. The application's encoder takes precedence over the built-in conversions."""

    def convert(value: object) -> object:
        with suppress(TypeError):
            if encoder and (converted := encoder(value)) is not value:
                return converted
        if isinstance(value, timedelta):
            return f"{'-' if value.days < 0 else ''}PT{_decimal_seconds(abs(value))}S"
        return _convert(value)

    return to_json("data", data, convert)


def fields_json(name: str, fields: Mapping[str, object]) -> bytes:
    """Encodes a message of the API. A time without a zone is rejected, because a node would read it as UTC."""
    for field, value in fields.items():
        if isinstance(value, datetime) and value.utcoffset() is None:
            raise invalid(field, f"must have a time zone, got {value}")
    return to_json(name, fields)


def to_json(field: str, value: object, convert: Encoder | None = None) -> bytes:
    """Encodes a value as JSON in UTF-8. `field` names the value in the error."""
    try:
        with suppress(TypeError):
            return _dump(value)
        # The argument `default` of `json.dumps` is not enough, because it does not apply to keys.
        return _dump(_simplify(value, convert or _convert))
    except (TypeError, ValueError, RecursionError) as error:
        raise invalid(field, f"cannot be converted to JSON: {error}") from error


def to_text(value: object) -> str:
    """Converts the value of a query parameter."""
    return str(_convert(value) if isinstance(value, Enum | date | timedelta) else value)


def to_id(value: Any) -> Any:
    """Converts an integer or a UUID to a string, and returns other values unchanged."""
    return to_text(value) if isinstance(value, int | UUID | Enum) and not isinstance(value, bool) else value


def to_seconds(value: Seconds) -> float:
    return value.total_seconds() if isinstance(value, timedelta) else value


def _dump(value: object) -> bytes:
    return json.dumps(value, separators=(",", ":"), ensure_ascii=False, allow_nan=False).encode()


def _simplify(value: object, convert: Encoder) -> Any:
    if value is None or isinstance(value, str | int | float):
        return value
    if isinstance(value, list | tuple):
        return [_simplify(item, convert) for item in value]
    if isinstance(value, dict):
        if any(isinstance(key, tuple) for key in value):
            raise TypeError("a tuple cannot be a key")
        members = {_simplify(key, convert): _simplify(item, convert) for key, item in value.items()}
        if len(members) < len(value):
            raise ValueError("two keys of a dictionary convert to the same string")
        return members
    converted = convert(value)
    if isinstance(converted, Set):
        # The order of a set differs between processes, which would turn a repeated event into a conflict.
        items = [_simplify(item, convert) for item in converted]
        with suppress(TypeError):
            return sorted(items)
        return sorted(items, key=_dump)
    return _simplify(converted, convert)


def _convert(value: Any) -> object:
    """Converts a value that `json.dumps` rejects. The result can contain more such values."""
    if isinstance(value, Enum):
        return value.value
    if isinstance(value, date | time):
        return value.isoformat()
    if isinstance(value, timedelta):
        return f"{'-' if value.days < 0 else ''}{_decimal_seconds(abs(value))}s"
    if isinstance(value, Decimal) and not value.is_finite():
        raise ValueError(f"{value!r} is not a finite number")
    if isinstance(value, Decimal | UUID):
        return str(value)
    if hasattr(type(value), "model_dump"):
        return value.model_dump(mode="json")
    if hasattr(type(value), "__fields__") and hasattr(value, "dict"):
        # This is a model of Pydantic 1, whose own `json()` would round a `Decimal` to a float.
        members = value.dict()
        return members.get("__root__", members)
    if dataclasses.is_dataclass(type(value)):
        return {field.name: getattr(value, field.name) for field in dataclasses.fields(value)}
    if isinstance(value, Mapping):
        return dict(value)
    if isinstance(value, Set):
        return value
    raise TypeError(f"the type {type(value).__name__} is not supported")


def _decimal_seconds(length: timedelta) -> str:
    return f"{length // timedelta(seconds=1)}.{length.microseconds:06}".rstrip("0").rstrip(".")
