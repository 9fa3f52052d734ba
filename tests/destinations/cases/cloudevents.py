"""Checks that only apply to CloudEvents."""

import promises
from checks import holds
from product import Event, Product
from targets.cloudevents import MODES, Server


def case_values_arrive_in_the_other_modes(product: Product, server: Server) -> None:
    usual = server.mode
    try:
        for server.mode in [mode for mode in MODES if mode != usual]:
            promises.values(product, server)
    finally:
        server.mode = usual


def case_json_is_recognized_in_any_case(product: Product, server: Server) -> None:
    name = product.destination(server.kind, server.at(server.address, "/events", "structured"), server.credential())
    types = ["Application/JSON", "application/vnd.acme+JSON ; charset=UTF-8", "TEXT/Json"]
    events = product.send(name, [Event(b'{"order":17}', content_type=media) for media in types])
    product.delivered(name, events)
    found = [server.found[event][0].get_data() for event in events]
    holds(found == [{"order": 17}] * len(types), f"the data is {found}")


def case_the_source_is_a_uri_reference(product: Product, server: Server) -> None:
    for settings in server.layouts(server.address):
        name = product.destination(server.kind, {**settings, "source": "/größe/{tenant}"}, server.credential())
        events = product.send(name, [Event(b"{}"), Event(b"{}", attributes={"source": "my shop 100%"})])
        product.delivered(name, events)
        found = [server.found[event][0].get_source() for event in events]
        holds(found == ["/gr%C3%B6%C3%9Fe/acme", "my%20shop%20100%25"], f"the sources are {found}")
