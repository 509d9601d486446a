"""Sends a service's metrics, logs and traces by OTLP. The OTEL_* variables give the resource and the endpoint."""

import logging

from flask import Flask
from opentelemetry import metrics, trace
from opentelemetry.exporter.otlp.proto.http._log_exporter import OTLPLogExporter
from opentelemetry.exporter.otlp.proto.http.metric_exporter import OTLPMetricExporter
from opentelemetry.exporter.otlp.proto.http.trace_exporter import OTLPSpanExporter
from opentelemetry.instrumentation.flask import FlaskInstrumentor
from opentelemetry.instrumentation.logging.handler import LoggingHandler
from opentelemetry.instrumentation.requests import RequestsInstrumentor
from opentelemetry.sdk._logs import LoggerProvider
from opentelemetry.sdk._logs.export import BatchLogRecordProcessor
from opentelemetry.sdk.metrics import MeterProvider
from opentelemetry.sdk.metrics.export import PeriodicExportingMetricReader
from opentelemetry.sdk.resources import Resource
from opentelemetry.sdk.trace import TracerProvider
from opentelemetry.sdk.trace.export import BatchSpanProcessor


def instrument(app: Flask) -> None:
    """Exports what the service logs and measures, and a span of each request that it serves or sends."""
    resource = Resource.create()
    export_logs(resource)

    reader = PeriodicExportingMetricReader(OTLPMetricExporter())
    metrics.set_meter_provider(MeterProvider(resource=resource, metric_readers=[reader]))

    tracer_provider = TracerProvider(resource=resource)
    tracer_provider.add_span_processor(BatchSpanProcessor(OTLPSpanExporter()))
    trace.set_tracer_provider(tracer_provider)

    FlaskInstrumentor.instrument_app(app, excluded_urls="/admin/")  # type: ignore[no-untyped-call]
    RequestsInstrumentor().instrument()


def export_logs(resource: Resource) -> None:
    provider = LoggerProvider(resource=resource)
    provider.add_log_record_processor(BatchLogRecordProcessor(OTLPLogExporter()))
    logging.getLogger().setLevel(logging.INFO)
    logging.getLogger().addHandler(LoggingHandler(logger_provider=provider))

    # An access log would only repeat the spans.
    logging.getLogger("werkzeug").setLevel(logging.WARNING)

    # The SDK's own errors go to the terminal, because they mostly say that an export has failed.
    sdk_logger = logging.getLogger("opentelemetry")
    sdk_logger.addHandler(logging.StreamHandler())
    sdk_logger.setLevel(logging.ERROR)
    sdk_logger.propagate = False
