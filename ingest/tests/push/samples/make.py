"""Writes the binary samples with their real encoders. Run it in this folder, with the package opentelemetry-proto."""

import base64
import pickle
import re
from pathlib import Path

from google.protobuf.json_format import Parse
from opentelemetry.proto.collector.logs.v1.logs_service_pb2 import ExportLogsServiceRequest
from opentelemetry.proto.collector.metrics.v1.metrics_service_pb2 import ExportMetricsServiceRequest
from opentelemetry.proto.collector.trace.v1.trace_service_pb2 import ExportTraceServiceRequest

# OpenTelemetry's JSON has ids in hexadecimal, that of protobuf in base64.
for name, request in [
    ("otlp", ExportMetricsServiceRequest()),
    ("spans", ExportTraceServiceRequest()),
    ("logs", ExportLogsServiceRequest()),
]:
    text = Path(f"{name}.json").read_text()
    text = re.sub(r'(?<=Id": ")\w+', lambda found: base64.b64encode(bytes.fromhex(found[0])).decode(), text)
    Path(f"{name}.pb").write_bytes(Parse(text, request).SerializeToString())

path = "größe.€;a=b"
points = [(path, (1_700_000_000, 1.5)), (path, (300, -(2**40))), ["c", [7.25, "-3"]], ("d", (1, None)), ("e", (-1, True))]
for protocol in (0, 2, 5):
    Path(f"graphite-{protocol}.pickle").write_bytes(pickle.dumps(points, protocol))
