"""Tests how an application's values become JSON."""

import json
from dataclasses import dataclass
from datetime import UTC, date, datetime, timedelta
from decimal import Decimal
from enum import Enum
from typing import Any
from uuid import UUID

import httpx
import pydantic
import pydantic.v1
import pytest
from pushrail import Pushrail, PushrailError
from test_retries import RECEIPT, Nodes, failure

ID = UUID(int=17)
NOON = datetime(2026, 3, 1, 12, tzinfo=UTC)
PRICE = Decimal("99999999999999.990")


class Plan(Enum):
    PRO = "pro"


class Order(pydantic.BaseModel):
    at: datetime = NOON
    total: Decimal = PRICE
    password: pydantic.SecretStr = pydantic.SecretStr("hidden")


class OldOrder(pydantic.v1.BaseModel):
    total: Decimal = PRICE


class Box(pydantic.BaseModel, frozen=True):
    it: Any


class Tagged(pydantic.BaseModel):
    tags: set[str]


@dataclass(slots=True)
class Note:
    text: object


def payload(data: object, encoder: Any = None) -> str:
    nodes = Nodes({"receipt": RECEIPT})
    http = httpx.Client(transport=httpx.MockTransport(nodes.respond))
    Pushrail("a", http_client=http, encoder=encoder).publish("acme", type="a", data=data)
    return str(nodes.bodies()[0]["event"]["payload"])


@pytest.mark.parametrize(
    ("data", "expected"),
    [
        ({"b": (1.0, "ü"), 1: None}, '{"b":[1.0,"ü"],"1":null}'),
        ([NOON, NOON.replace(tzinfo=None)], '["2026-03-01T12:00:00+00:00","2026-03-01T12:00:00"]'),
        ([timedelta(minutes=10), timedelta(seconds=-1.5), timedelta()], '["PT600S","-PT1.5S","PT0S"]'),
        ({ID: PRICE, date(2026, 3, 1): Plan.PRO}, f'{{"{ID}":"99999999999999.990","2026-03-01":"pro"}}'),
        ([{16, 9, 1}, {"a", None}], '[[1,9,16],["a",null]]'),
        (Note([Order()]), f'{{"text":[{Order().model_dump_json()}]}}'),
        (OldOrder(), '{"total":"99999999999999.990"}'),
        ([Decimal("1E-8"), Decimal("1E+2"), Decimal("1E+999999")], '["0.00000001","100","1E+999999"]'),
        (Tagged(tags=set("hgfedcba")), '{"tags":["a","b","c","d","e","f","g","h"]}'),
        (Box(it={ID: [{16, 9, 1}, [2, 1], None]}), f'{{"it":{{"{ID}":[[1,9,16],[2,1],null]}}}}'),
        (Box(it={Decimal("1E-7"): {Decimal("1E-8"), ""}}), '{"it":{"0.0000001":["","0.00000001"]}}'),
        (Box(it={Box(it=frozenset({16, 9, 1})), Box(it=2)}), '{"it":[{"it":2},{"it":[1,9,16]}]}'),
        (Box(it=iter([2, 1])), '{"it":[2,1]}'),
    ],
)
def test_data_is_converted_without_loss(data: object, expected: str) -> None:
    assert payload(data) == expected


def test_an_encoder_precedes_the_built_in_conversions() -> None:
    def cents(value: object) -> object:
        if isinstance(value, Decimal):
            return int(value * 100)
        raise TypeError

    assert json.loads(payload(Note([PRICE, ID]), cents)) == {"text": [9999999999999999, str(ID)]}


def test_a_value_that_would_lose_data_is_rejected() -> None:
    cycle: Any = Note(None)
    cycle.text = cycle
    note: Any = Note("a")

    assert failure(lambda: payload({ID: 1, str(ID): 2})).field == "data"
    assert failure(lambda: payload(cycle)).field == "data"
    assert failure(lambda: Nodes().client.publish("acme", type="a", payload=note)).field == "payload"


@pytest.mark.parametrize("number", [float("nan"), float("-inf"), Decimal("NaN")])
def test_a_model_cannot_hide_a_number_that_is_not_finite(number: object) -> None:
    for value in (number, {"a": [number]}, {1: number}, {number, 1}, Note(number), {Box(it=number)}):
        with pytest.raises(PushrailError, match="not a finite number"):
            payload(Box(it=value))


def test_an_unset_destination_warns_that_it_widens_a_replay() -> None:
    nodes = Nodes({}, {}, {})
    unset: Any = None

    with pytest.warns(UserWarning, match="all destinations") as warned:
        nodes.client.deliveries.replay(tenant="acme", destination=unset)
        nodes.client.events.replay(tenant="acme", event="evt_1", destination="")
        nodes.client.deliveries.replay(tenant="acme")

    assert [warning.filename for warning in warned] == [__file__] * 2 and len(nodes.requests) == 3
