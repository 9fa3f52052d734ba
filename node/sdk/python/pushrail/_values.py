"""Converts an application's values to JSON.

Invariant: a value that `json.dumps` accepts keeps its bytes. A node compares them when an idempotency key is repeated.
"""

import dataclasses
import json
import math
from collections import deque
from collections.abc import Callable, Iterator, Mapping, Set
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

# Beyond this exponent, a `Decimal` keeps its scientific notation. `1E+999999999` would otherwise take a gigabyte.
_PLAIN_EXPONENT_MAX = 100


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
        return _sort([_simplify(item, convert) for item in converted])
    return _simplify(converted, convert)


def _sort(items: list[Any]) -> list[Any]:
    """Sorts a set's items. Their order differs between processes, which would turn a repeated event into a conflict."""
    items = sorted(items, key=_dump)
    with suppress(TypeError):
        return sorted(items)
    return items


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
    if isinstance(value, Decimal) and abs(value.adjusted()) <= _PLAIN_EXPONENT_MAX:
        return format(value, "f")
    if isinstance(value, Decimal | UUID):
        return str(value)
    if hasattr(type(value), "model_dump"):
        return _correct_dump(value.model_dump(mode="json"), value)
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


def _correct_dump(dumped: Any, source: Any) -> Any:
    """Applies the rules for numbers and sets to Pydantic's JSON form of `source`, which no longer shows their types."""
    if hasattr(type(source), "model_dump"):
        try:
            source = source.model_dump()
        except TypeError:
            # Pydantic cannot dump a set of models, because their dictionaries are not hashable.
            source = source.root if source.__pydantic_root_model__ else _attributes(source, dumped)
    elif dataclasses.is_dataclass(type(source)):
        source = _attributes(source, dumped)
    if isinstance(source, float) and not math.isfinite(source) and dumped is None:
        raise ValueError(f"{source!r} is not a finite number")
    if isinstance(source, Decimal) and dumped == str(source):
        return _convert(source)
    if isinstance(source, Set) and isinstance(dumped, list):
        return _sort(list(_correct_set(dumped, source)))
    if isinstance(source, list | tuple | deque) and isinstance(dumped, list) and len(source) == len(dumped):
        return list(map(_correct_dump, dumped, source))
    if isinstance(source, Mapping) and isinstance(dumped, dict):
        # Keys other than strings were converted, so they are matched by their position.
        keys = source if len(source) == len(dumped) else dumped
        return {
            _correct_dump(name, key): _correct_dump(item, source.get(name if name in source else key))
            for (name, item), key in zip(dumped.items(), keys, strict=True)
        }
    return dumped


def _correct_set(dumped: list[Any], source: Set[Any]) -> Iterator[Any]:
    """Corrects a set's items. A copy of a set can have another order, so they are matched by their JSON form."""
    from pydantic_core import to_json as dump

    originals = {dump(item, inf_nan_mode="null", serialize_unknown=True): item for item in source}
    return (_correct_dump(item, originals.get(dump(item))) for item in dumped)


def _attributes(source: object, dumped: object) -> dict[str, object]:
    fields = getattr(type(source), "model_fields", {})
    names = {field.serialization_alias: name for name, field in fields.items()}
    return {key: getattr(source, names.get(key) or key, None) for key in dumped} if isinstance(dumped, dict) else {}


def _decimal_seconds(length: timedelta) -> str:
    return f"{length // timedelta(seconds=1)}.{length.microseconds:06}".rstrip("0").rstrip(".")
