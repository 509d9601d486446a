"""The shop's customers. Each second, one looks at a product and another one checks out."""

import itertools
import sys
import threading

import requests

INTERVAL_S = 1
# The timeout also limits the threads, because each request has one.
TIMEOUT_S = 10
PRODUCT_IDS = range(1, 8)
CURRENCIES = ["EUR", "USD", "GBP"]
AMOUNTS = [19.9, 42.0, 7.5, 64.0, 23.8, 12.0, 55.5, 31.0, 8.9, 27.4, 240.0]


def send(method: str, url: str, body: dict[str, str | float] | None = None) -> None:
    """Ignores the response's status, because the storefront reports its own errors."""
    try:
        requests.request(method, url, json=body, timeout=TIMEOUT_S)
    except requests.RequestException as error:
        print(f"A customer got no response to {method} {url}: {error}", file=sys.stderr)


def generate(storefront_url: str, stopping: threading.Event) -> None:
    """Waits for no response, so that the rate of requests stays the same while the shop is slow."""
    product_ids = itertools.cycle(PRODUCT_IDS)
    currencies = itertools.cycle(CURRENCIES)
    amounts = itertools.cycle(AMOUNTS)
    while not stopping.wait(INTERVAL_S):
        view = ("GET", f"{storefront_url}/products/{next(product_ids)}")
        threading.Thread(target=send, args=view, daemon=True).start()
        checkout = ("POST", f"{storefront_url}/checkout", {"amount": next(amounts), "currency": next(currencies)})
        threading.Thread(target=send, args=checkout, daemon=True).start()
