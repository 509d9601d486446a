"""Logs each line of the standard input with Python's `logging`, by OpenTelemetry's protocol.

The usual variables configure it: OTEL_SERVICE_NAME, OTEL_EXPORTER_OTLP_ENDPOINT and OTEL_EXPORTER_OTLP_PROTOCOL.
"""

import logging
import os
import sys

from opentelemetry.exporter.otlp.proto.grpc._log_exporter import OTLPLogExporter as GrpcExporter
from opentelemetry.exporter.otlp.proto.http._log_exporter import OTLPLogExporter as HttpExporter
from opentelemetry.instrumentation.logging.handler import LoggingHandler
from opentelemetry.sdk._logs import LoggerProvider
from opentelemetry.sdk._logs.export import BatchLogRecordProcessor

# The exporter drops a batch after this time, by default 10 seconds, or after six attempts.
TIMEOUT_SECONDS = 60
# While the exporter waits, the SDK keeps this many lines, by default 2,048.
MAX_QUEUED_LINES = 100_000


def main() -> None:
    is_grpc = os.environ.get("OTEL_EXPORTER_OTLP_PROTOCOL") == "grpc"
    exporter = GrpcExporter(timeout=TIMEOUT_SECONDS) if is_grpc else HttpExporter(timeout=TIMEOUT_SECONDS)
    provider = LoggerProvider()
    provider.add_log_record_processor(BatchLogRecordProcessor(exporter, max_queue_size=MAX_QUEUED_LINES))
    logger = logging.getLogger("shop")
    logger.setLevel(logging.INFO)
    logger.addHandler(LoggingHandler(logger_provider=provider))
    for line in sys.stdin:
        logger.info(line.rstrip("\n"))
    provider.force_flush()


if __name__ == "__main__":
    main()
