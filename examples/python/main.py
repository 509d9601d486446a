"""Sends a counter and a histogram to Quorate with the OpenTelemetry SDK.

    pip install -r requirements.txt
    python3 main.py http://127.0.0.1:7400
    quorate query 'orders_total{job="python-shop"}'

A token goes into the environment: OTEL_EXPORTER_OTLP_HEADERS="Authorization=Bearer%20TOKEN".
"""

import socket
import sys

from opentelemetry.exporter.otlp.proto.http.metric_exporter import OTLPMetricExporter
from opentelemetry.sdk.metrics import Histogram, MeterProvider
from opentelemetry.sdk.metrics.export import PeriodicExportingMetricReader
from opentelemetry.sdk.metrics.view import ExponentialBucketHistogramAggregation
from opentelemetry.sdk.resources import Resource


def main(url: str) -> None:
    exporter = OTLPMetricExporter(
        endpoint=f"{url}/v1/metrics",
        # One series for a histogram, and no buckets to choose.
        preferred_aggregation={Histogram: ExponentialBucketHistogramAggregation()},
    )
    provider = MeterProvider(
        # These become the labels job and instance.
        resource=Resource.create({"service.name": "python-shop", "service.instance.id": socket.gethostname()}),
        metric_readers=[PeriodicExportingMetricReader(exporter, export_interval_millis=15_000)],
    )
    meter = provider.get_meter("shop")
    orders = meter.create_counter("orders", description="Orders that were placed.")
    duration = meter.create_histogram("checkout.duration", unit="s")

    for seconds in (0.25, 0.5, 1.25):
        orders.add(1, {"payment.method": "card"})
        duration.record(seconds)

    # Sends what is left.
    provider.shutdown()


if __name__ == "__main__":
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    main(sys.argv[1])
