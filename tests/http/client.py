"""Publishes an event and lists its delivery, using a client that openapi-python-client generated.

The argument is a node's URL.
"""

import sys

from pushrail_client import Client
from pushrail_client.api.deliveries import deliveries_list
from pushrail_client.api.publisher import publisher_publish_payload
from pushrail_client.models import ListDeliveriesResponse, Receipt

with Client(base_url=sys.argv[1]) as client:
    receipt = publisher_publish_payload.sync(
        "acme", client=client, type_="order.paid", body={"total": 12}, idempotency_key="python"
    )
    assert isinstance(receipt, Receipt), receipt
    found = deliveries_list.sync("acme", client=client, consistency_at_least=receipt.token)
    assert isinstance(found, ListDeliveriesResponse), found
    print([delivery.destination for delivery in found.deliveries if delivery.event == receipt.event])
