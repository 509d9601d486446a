"""The service that customers talk to. It shows products, takes payments and has orders confirmed by mail."""

import itertools
import logging
import os
from http import HTTPStatus

import requests
from flask import Flask, Response, jsonify, request
from opentelemetry import trace

import service

CATALOG_URL = os.environ["CATALOG_URLS"]
PAYMENTS_URL = os.environ["PAYMENTS_URLS"]
MAILER_URLS = os.environ["MAILER_URLS"].split(",")
TIMEOUT_S = 5

app = Flask(__name__)
logger = logging.getLogger("storefront")
order_ids = itertools.count(1001)
mailers = itertools.cycle(MAILER_URLS)


@app.get("/products/<int:product_id>")
def show_product(product_id: int) -> Response:
    try:
        product = requests.get(f"{CATALOG_URL}/products/{product_id}", timeout=TIMEOUT_S)
        product.raise_for_status()
    except requests.RequestException as error:
        trace.get_current_span().record_exception(error)
        logger.error("Can't show product %d: %s", product_id, error)
        return Response(status=HTTPStatus.BAD_GATEWAY)
    return jsonify(product.json())


@app.post("/checkout")
def check_out() -> Response:
    order_id = next(order_ids)
    span = trace.get_current_span()
    span.set_attribute("shop.order.id", order_id)
    try:
        order = {**request.get_json(), "order_id": order_id}
        charge = requests.post(f"{PAYMENTS_URL}/charges", json=order, timeout=TIMEOUT_S)
        charge.raise_for_status()
    except requests.RequestException as error:
        span.record_exception(error)
        logger.error("Checkout of order %d failed: %s", order_id, error)
        return Response(status=HTTPStatus.BAD_GATEWAY)
    if not charge.json()["approved"]:
        return Response(status=HTTPStatus.PAYMENT_REQUIRED)
    logger.info("Order %d placed", order_id)
    confirm(order_id)
    return jsonify(order_id=order_id)


def confirm(order_id: int) -> None:
    """Asks the mailers in turn. The order is paid by now, so it succeeds without its confirmation too."""
    try:
        mail = requests.post(f"{next(mailers)}/confirmations", json={"order_id": order_id}, timeout=TIMEOUT_S)
        mail.raise_for_status()
    except requests.RequestException as error:
        logger.warning("Order %d has no confirmation: %s", order_id, error)


if __name__ == "__main__":
    service.serve(app)
