"""Charges cards. With its fault, the exchange rates lack all foreign currencies, and converting raises an exception."""

import logging
import time
from http import HTTPStatus

from flask import Flask, Response, jsonify, request
from opentelemetry import trace

import service

EUROS_PER_UNIT = {"EUR": 1.0, "GBP": 1.17, "USD": 0.92}
CARD_LIMIT_EUR = 100
BANK_LATENCY_S = 0.04

app = Flask(__name__)
logger = logging.getLogger("payments")
tracer = trace.get_tracer("payments")


def exchange_rates() -> dict[str, float]:
    return {"EUR": 1.0} if service.fault.is_set() else EUROS_PER_UNIT


def to_euros(amount: float, currency: str) -> float:
    # A span records the exception that ends it.
    with tracer.start_as_current_span("convert currency", attributes={"shop.currency": currency}):
        return amount * exchange_rates()[currency]


def authorize(euros: float) -> bool:
    """Simulates the request to a bank."""
    with tracer.start_as_current_span("authorize card"):
        time.sleep(BANK_LATENCY_S)
        return euros <= CARD_LIMIT_EUR


@app.post("/charges")
def charge() -> Response:
    order = request.get_json()
    try:
        euros = to_euros(order["amount"], order["currency"])
    except KeyError:
        logger.exception("Can't charge order %d: no exchange rate for %s", order["order_id"], order["currency"])
        return Response(status=HTTPStatus.INTERNAL_SERVER_ERROR)
    if not authorize(euros):
        logger.warning("Card declined for order %d: over its limit", order["order_id"])
        return jsonify(approved=False)
    logger.info("Charged %.2f EUR for order %d", euros, order["order_id"])
    return jsonify(approved=True)


if __name__ == "__main__":
    service.serve(app)
