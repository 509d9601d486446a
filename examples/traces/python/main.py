"""A shop that asks the stock service about an item, traced by OpenTelemetry's middleware.

It exports spans by OTLP/gRPC, as the OTEL_* variables say. ../README.md shows how to run it.
"""

import os
import signal
import sys
from http import HTTPStatus
from urllib.parse import quote

import requests
from flask import Flask, Response, jsonify
from opentelemetry import trace
from opentelemetry.exporter.otlp.proto.grpc.trace_exporter import OTLPSpanExporter
from opentelemetry.instrumentation.flask import FlaskInstrumentor
from opentelemetry.instrumentation.requests import RequestsInstrumentor
from opentelemetry.sdk.trace import TracerProvider
from opentelemetry.sdk.trace.export import BatchSpanProcessor

PORT = int(os.environ.get("PORT", "8081"))
STOCK_URL = os.environ.get("STOCK_URL", "http://127.0.0.1:8082")
STOCK_TIMEOUT_S = 10

app = Flask(__name__)


@app.get("/items/<item>")
def show_item(item: str) -> Response:
    """Says whether an item can be ordered, and names the trace of this request."""
    # The middleware has started this span. Attributes of your own make it easier to find.
    span = trace.get_current_span()
    span.set_attribute("shop.item", item)
    trace_id = trace.format_trace_id(span.get_span_context().trace_id)
    try:
        stock = requests.get(f"{STOCK_URL}/stock/{quote(item)}", timeout=STOCK_TIMEOUT_S)
        stock.raise_for_status()
    except requests.RequestException as error:
        span.record_exception(error)
        response = jsonify(error="the stock service failed", trace_id=trace_id)
        response.status_code = HTTPStatus.BAD_GATEWAY
        return response
    return jsonify(item=item, available=stock.json()["count"] > 0, trace_id=trace_id)


def set_up_tracing() -> None:
    """Makes a span of each request that the shop serves or sends, and passes `traceparent` on."""
    provider = TracerProvider()
    provider.add_span_processor(BatchSpanProcessor(OTLPSpanExporter()))
    trace.set_tracer_provider(provider)
    FlaskInstrumentor.instrument_app(app)  # type: ignore[no-untyped-call]
    RequestsInstrumentor().instrument()


if __name__ == "__main__":
    set_up_tracing()
    # The SDK exports its last spans when the interpreter exits, which SIGTERM would otherwise skip.
    signal.signal(signal.SIGTERM, lambda _signal, _frame: sys.exit())
    app.run(host="127.0.0.1", port=PORT)
