"""Checks that only apply to Google Cloud Storage."""

from cases.stores import *  # noqa: F403
from cases.stores import is_dead
from checks import holds
from google_account import refusal
from objects import Store
from product import Product


def case_an_account_that_cannot_create(product: Product, server: Store) -> None:
    """Checks that an upload fails if the account may neither create nor delete objects.

    A denied delete normally shows that the object exists, but not if the create is denied too.
    """
    name = product.destination("gcs", server.settings(server.address), server.credential())
    denied = refusal(403, "forbidden", "Permissions storage.objects.create and storage.objects.delete denied.")
    with server.responding(lambda _: denied):
        holds(is_dead(product, name), "the event counts as delivered")
