"""Customers for the demonstration and for the run under faults. They use the HTTP interface."""

import json
import random
import time
from collections.abc import Callable
from http import HTTPStatus
from urllib.error import HTTPError
from urllib.request import ProxyHandler, Request, build_opener

ITEMS = ("tea", "cup", "kettle")
TIMEOUT_SECONDS = 90
# The shop is fine, but wants the customer to wait: for the rate limiter, or for a delivery.
LATER = (HTTPStatus.TOO_MANY_REQUESTS, HTTPStatus.CONFLICT)

direct = build_opener(ProxyHandler({}))


def order(url: str, key: str, customer: str, failed: Callable[[], None]) -> None:
    """Some orders exceed the card's limit, some cannot be shipped, and some are sent twice."""
    choice = random.Random(key)
    address = "nowhere" if choice.random() < 0.1 else "1 Main Street"
    item, quantity = choice.choice(ITEMS), choice.randint(1, 3)
    body = {"customer": customer, "address": address, "item": item, "quantity": quantity}
    request = Request(f"{url}/orders", json.dumps(body).encode(), {"Idempotency-Key": key})
    for _ in range(2 if choice.random() < 0.1 else 1):
        insist(request, failed)


def browse(url: str, visitor: str, failed: Callable[[], None]) -> None:
    insist(Request(f"{url}/baskets/{visitor}/tea", method="PUT"), failed)


def insist(request: Request, failed: Callable[[], None]) -> None:
    """Repeats a request until the shop accepts it."""
    give_up = time.monotonic() + TIMEOUT_SECONDS
    while True:
        try:
            return direct.open(request).close()
        except HTTPError as error:
            if error.code == HTTPStatus.SERVICE_UNAVAILABLE:
                failed()
            elif error.code not in LATER:
                raise
            if time.monotonic() > give_up:
                raise
            time.sleep(0.5 if error.code in LATER else 0.05)
