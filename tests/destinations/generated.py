"""Generates events whose values are easily corrupted, and compares JSON strictly."""

import json
import random
import struct
from collections.abc import Collection
from datetime import UTC, datetime, timedelta
from typing import Any

from product import Event

INTEGERS = [0, -1, 2**31, 2**53 + 1, 2**63 - 1, -(2**63)]
LARGE_INTEGERS = [2**63, 9_999_999_999_999_999_999, 2**64, -(2**63) - 1, 10**30 + 7]
DOUBLES = [117.63331139400017, 0.1, 1.0, -0.0, 1e21, 1e-7, 5e-324, 1.7976931348623157e308]
WORDS = [
    "Ada Müller", "語", "😀", "e\u0301", "\u2028", "שלום", "'", '"', "\\", "C:\\dir", '\\"', "\\x41", "\\N", "\\u0041",
    "100%", "%20", "a+b", "a=b&c", "a,b;c", "<a>&amp;", "{x}", "?", "$1", "NULL", "2026-01-02T03:04:05Z", "0012", "1e3",
]  # fmt: skip
CONTROLS = ["\n", "\r\n", "\t", "\x1b", "\x7f"]
KEYS = ["zeta", "alpha", "Mid", "mid", "10", "9", "größe", "two words", "a-b", "_"]
ODD_KEYS = ["a.b", "$date", "$numberLong", "", "_id"]


def text(chance: random.Random, words: list[str]) -> str:
    """Returns a string of one to three words that are prone to escaping or encoding errors."""
    return " ".join(chance.choices(words, k=chance.randint(1, 3)))


def double(chance: random.Random) -> float:
    """A finite double: an edge case, an everyday number, or random bits."""
    bits: float = struct.unpack("d", chance.randbytes(8))[0]
    finite = bits if abs(bits) < float("inf") else 0.5
    return chance.choice([chance.choice(DOUBLES), chance.uniform(-1000, 1000), finite])


def value(chance: random.Random, without: Collection[str], depth: int) -> Any:
    """A JSON value."""
    match chance.randrange(7 if depth else 5):
        case 0 | 1:
            return double(chance)
        case 2:
            return chance.choice(INTEGERS + ([] if "large integers" in without else LARGE_INTEGERS))
        case 3:
            return text(chance, WORDS + CONTROLS + ([] if "NUL" in without else ["\0"]))
        case 4:
            return chance.choice([True, False, None])
        case 5:
            return [value(chance, without, depth - 1) for _ in range(chance.randrange(4))]
    return members(chance, without, depth - 1)


def members(chance: random.Random, without: Collection[str], depth: int) -> dict[str, Any]:
    """A JSON object whose keys are in random order."""
    keys = chance.sample(KEYS + ([] if "odd keys" in without else ODD_KEYS), chance.randint(1, 6))
    return {key: value(chance, without, depth) for key in keys}


def events(seed: int, count: int, without: Collection[str]) -> list[Event]:
    """Generates events. `without` lists kinds of values to omit: `large integers`, `NUL`, `odd keys`, `old times`."""
    chance = random.Random(seed)
    now = datetime.now(UTC).replace(microsecond=0)
    # Spread the event times over thirty years, so that they cover changes to and from summer time.
    span = timedelta(hours=1) if "old times" in without else timedelta(days=30 * 365)
    return [
        Event(
            payload=json.dumps(members(chance, without, 2), ensure_ascii=chance.random() < 0.3).encode(),
            attributes={"user_id": "ann", "note": text(chance, WORDS), "region": text(chance, WORDS)},
            time=now - span * chance.random(),
        )
        for _ in range(count)
    ]


def same_json(sent: bytes, found: bytes, key_order: bool = True) -> bool:
    """Whether two documents have the same values: integers exactly, and doubles bit for bit."""

    def pairs(members: list[tuple[str, Any]]) -> Any:
        return ("object", members if key_order else sorted(members, key=lambda member: member[0]))

    def read(document: bytes) -> Any:
        return json.loads(
            document,
            object_pairs_hook=pairs,
            parse_int=lambda digits: ("integer", int(digits)),
            parse_float=lambda digits: ("double", float(digits).hex()),
        )

    try:
        return bool(read(sent) == read(found))
    except ValueError:
        return False
