"""Checks that only apply to Mixpanel."""

import json

from checks import arrived, holds
from product import Product
from targets.mixpanel import Server


def case_renamed_fields_overwrite_nothing(product: Product, server: Server) -> None:
    settings = {**server.settings(server.address), "device": "payload.d"}
    name = product.destination(server.kind, settings, server.credential())
    [event] = product.publish(name, [b'{"time":1,"payload_time":2,"$device_id":3,"d":"phone"}'])
    product.delivered(name, [event])
    found = json.loads(arrived(server, [event])[event][0])
    expected = {"payload_payload_time": 1, "payload_time": 2, "payload_$device_id": 3, "$device_id": "phone"}
    holds(expected.items() <= found.items(), f"{found} arrived")


def case_a_numeric_user_id_keeps_its_digits(product: Product, server: Server) -> None:
    settings = {**server.settings(server.address), "user": "payload.u"}
    name = product.destination(server.kind, settings, server.credential())
    users = ["18446744073709551617", "117.63331139400017"]
    events = product.publish(name, [b'{"u":%s}' % user.encode() for user in users])
    product.delivered(name, events)
    found = {event: user for event, *_, user in list(server.events)}
    holds([found[event] for event in events] == users, f"the users are {[found[event] for event in events]}")
