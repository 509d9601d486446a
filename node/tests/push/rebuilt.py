"""Agents that no package of Debian, PyPI or npm holds. Their requests, and what they do with an answer, are rebuilt from
their sources and manuals. They are not recorded.

Each function sends the round of a second to a node. It raises `Dropped` where the agent would give its data up, and
any other exception where it would send them again.
"""

import gzip
import json
import struct
import time
import zlib
from collections.abc import Callable

import requests
from opentelemetry.proto.collector.metrics.v1 import metrics_service_pb2 as otlp

JSON = {"Content-Type": "application/json"}
PROTOBUF = {"Content-Type": "application/x-protobuf"}
GZIP = {"Content-Encoding": "gzip"}


class Dropped(BaseException):
    """No `Exception`, so that nobody tries again."""


def post(url: str, headers: dict[str, str], body: object, resends: Callable[[int, str], bool]) -> requests.Response:
    answer = requests.post(url, body, headers=headers, timeout=60)
    if answer.status_code // 100 == 2:
        return answer
    said = f"{url}: {answer.status_code} {answer.text}"
    if not resends(answer.status_code, answer.text):
        raise Dropped(said)
    time.sleep(int(answer.headers.get("Retry-After", 0)))
    raise OSError(said)


def telegraf(url: str, login: dict[str, str], name: str, second: int, resends: Callable[[int, str], bool]) -> None:
    lines = (
        f"{name},host=h,path=/mnt/a\\ b sent=1i,used_percent=12.5,up=true {second}000000000\n"
        f'system,host=h uptime_format="3 days,  1:02" {second}000000000\n'
    )
    headers = {"Content-Type": "text/plain; charset=utf-8", **GZIP, **login}
    # In chunks, without a length.
    assert post(url, headers, iter([gzip.compress(lines.encode())]), resends).status_code == 204


def telegraf_1(url: str, second: int) -> None:
    final = ["partial write", "unable to parse", "retention policy", "hinted handoff"]

    def resends(status: int, text: str) -> bool:
        return status >= 500 and not any(words in text for words in final)

    assert "error" not in post(f"{url}/query", {}, {"q": 'CREATE DATABASE "telegraf"'}, resends).json()["results"][0]
    telegraf(f"{url}/write?db=telegraf", {}, "telegraf_1", second, resends)


def telegraf_2(url: str, second: int) -> None:
    url, login = f"{url}/api/v2/write?bucket=b&org=o", {"Authorization": "Token t"}
    telegraf(url, login, "telegraf_2", second, lambda status, _: status in (401, 403, 429) or status >= 500)


def fluentd(url: str, second: int) -> None:
    """`out_http` behind the filter `record_transformer` with `time ${time.to_f}`."""
    events = [{"host": host, "message": "done", "sent": 1, "time": second + 0.25} for host in "hi"]
    body = "".join(json.dumps(event) + "\n" for event in events)
    url = f"{url}/api/v1/import/events?name=fluentd&labels=host"
    post(url, {"Content-Type": "application/x-ndjson"}, body, lambda status, _: status == 503)


def logstash(url: str, second: int) -> None:
    """The formats `json` and `json_batch` in turns, with `http_compression`."""
    stamp = time.strftime("%Y-%m-%dT%H:%M:%S.123456789Z", time.gmtime(second))
    event = {"@timestamp": stamp, "@version": "1", "host": {"name": "h"}, "tags": ["a"], "sent": 1}
    body = gzip.compress(json.dumps([event] if second % 2 else event).encode())
    url = f"{url}/api/v1/import/events?name=logstash&labels=host.name"
    post(url, JSON | GZIP, body, lambda status, _: status in (429, 500, 502, 503, 504))


def collector(url: str, second: int) -> None:
    """OpenTelemetry's, with the exporter `otlphttp`. A batch holds the deltas of two services."""
    request = otlp.ExportMetricsServiceRequest()
    for service in "ab":
        of_resource = request.resource_metrics.add()
        for key, value in {"service.name": service, "host.name": "h"}.items():
            of_resource.resource.attributes.add(key=key, value={"string_value": value})
        point = {"start_time_unix_nano": (second - 1) * 10**9, "time_unix_nano": second * 10**9, "as_int": 1}
        deltas = {"aggregation_temporality": 1, "is_monotonic": True, "data_points": [point]}
        of_resource.scope_metrics.add().metrics.add(name="collector.sent", unit="{call}", sum=deltas)
    body = gzip.compress(request.SerializeToString())
    answer = post(f"{url}/v1/metrics", PROTOBUF | GZIP, body, lambda status, _: status in (429, 502, 503, 504))
    if otlp.ExportMetricsServiceResponse.FromString(answer.content).HasField("partial_success"):
        raise Dropped(answer.content)


def datadog_agent(url: str, second: int) -> None:
    def field(number: int, short: bytes) -> bytes:
        return bytes([number << 3 | 2, len(short)]) + short

    def send(path: str, kind: dict[str, str], body: bytes) -> None:
        # Newer agents use zstd. This is a stream of one block that isn't compressed.
        zstd = b"\x28\xb5\x2f\xfd\x00\x58" + (len(body) << 3 | 1).to_bytes(3, "little") + body
        encoding, body = ("zstd", zstd) if second % 2 else ("deflate", zlib.compress(body))
        headers = {"DD-Api-Key": "k", "Content-Encoding": encoding, **kind}
        post(url + path, headers, body, lambda status, _: status not in (400, 403, 413))

    assert requests.get(f"{url}/api/v1/validate?api_key=k", timeout=60).json()["valid"]
    for path in ("/intake/", "/api/v1/check_run", "/api/v1/metadata"):
        send(path, JSON, b"{}")
    varint = bytes(second >> shift & 127 | (shift < 28) << 7 for shift in range(0, 35, 7))
    host, point = field(1, b"host") + field(2, b"h"), b"\x09" + struct.pack("<d", 1) + b"\x10" + varint
    # The type is count, the interval 10.
    series = field(1, host) + field(2, b"agent.sent") + field(3, b"env:a") + field(4, point) + b"\x28\x01\x40\x0a"
    send("/api/v2/series", PROTOBUF, field(1, series))


AGENTS = [telegraf_1, telegraf_2, fluentd, logstash, collector, datadog_agent]
