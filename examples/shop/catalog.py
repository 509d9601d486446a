"""Looks up products. With its fault, an import locks their table, so queries are slow and half of them time out."""

import itertools
import logging
import time
from http import HTTPStatus

from flask import Flask, Response, jsonify
from opentelemetry import trace

import service

STOCK = {1: 120, 2: 45, 3: 80, 4: 2, 5: 64, 6: 19, 7: 230}
LOW_STOCK = 5
QUERY_S = 0.008
STATEMENT_TIMEOUT_S = 2
QUERY_ATTRIBUTES = {
    "db.system.name": "postgresql",
    "db.collection.name": "products",
    "db.query.text": "SELECT stock FROM products WHERE id = $1",
}

app = Flask(__name__)
logger = logging.getLogger("catalog")
tracer = trace.get_tracer("catalog")
lock_waits_s = itertools.cycle([1.2, 2.6, 1.7, 3.4])


def query_stock(product_id: int) -> int | None:
    """Simulates a query to a database."""
    with tracer.start_as_current_span("SELECT products", kind=trace.SpanKind.CLIENT, attributes=QUERY_ATTRIBUTES):
        duration_s = next(lock_waits_s) if service.fault.is_set() else QUERY_S
        time.sleep(min(duration_s, STATEMENT_TIMEOUT_S))
        if duration_s > STATEMENT_TIMEOUT_S:
            raise TimeoutError("table products is locked by the price import")
        return STOCK.get(product_id)


@app.get("/products/<int:product_id>")
def find_product(product_id: int) -> Response:
    try:
        stock = query_stock(product_id)
    except TimeoutError as error:
        logger.error("Query for product %d timed out after %d s: %s", product_id, STATEMENT_TIMEOUT_S, error)
        return Response(status=HTTPStatus.SERVICE_UNAVAILABLE)
    if stock is None:
        return Response(status=HTTPStatus.NOT_FOUND)
    if stock < LOW_STOCK:
        logger.warning("Product %d is low on stock: %d left", product_id, stock)
    return jsonify(product_id=product_id, stock=stock)


if __name__ == "__main__":
    service.serve(app)
