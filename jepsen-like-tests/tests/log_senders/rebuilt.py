"""Imitates shippers that no package of Debian, PyPI, npm or conda-forge holds.

Their requests, and what they do with a response, are rebuilt from their sources and manuals. They are not recorded.

    rebuilt.py NAME RECIPE

It sends the lines of its standard input to the URL in the recipe, and ends with an error where the shipper would drop
lines or refuse the server. Its pauses between attempts are shorter than the shipper's.
"""

import gzip
import json
import queue
import re
import struct
import sys
import threading
import time
import urllib.error
import urllib.request
import uuid
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from datetime import UTC, datetime
from email.message import Message
from http.client import HTTPException
from pathlib import Path

PAUSE_SECONDS = 0.5
GZIP = {"Content-Encoding": "gzip"}
JSON = {"Content-Type": "application/json"}
PROTOBUF = {"Content-Type": "application/x-protobuf"}


@dataclass
class Line:
    text: str
    time_ns: int
    id: str

    def timestamp(self, digits: int) -> str:
        seconds = datetime.fromtimestamp(self.time_ns // 10**9, UTC).strftime("%Y-%m-%dT%H:%M:%S")
        return f"{seconds}.{f'{self.time_ns % 10**9:09}'[:digits]}Z"


@dataclass
class Response:
    status: int
    headers: Message
    body: bytes


def require(condition: object, what: object) -> None:
    if not condition:
        sys.exit(f"the shipper would give up: {what}")


def attempt(method: str, url: str, headers: dict[str, str], body: bytes | None = None) -> Response | None:
    """Returns `None` if the connection fails."""
    request = urllib.request.Request(url, body, headers, method=method)  # noqa: S310
    try:
        with urllib.request.urlopen(request, timeout=60) as response:  # noqa: S310
            return Response(response.status, response.headers, response.read())
    except urllib.error.HTTPError as error:
        return Response(error.code, error.headers, error.read())
    except (OSError, HTTPException):
        return None


def ask(url: str, method: str = "GET") -> Response:
    """A call before the first write. The shippers repeat it until the server is up."""
    return send(url, {}, None, is_temporary, method)


def is_temporary(status: int) -> bool:
    return status == 429 or status >= 500


def send(
    url: str, headers: dict[str, str], body: bytes | None, retries: Callable[[int], bool], method: str = "POST"
) -> Response:
    """Sends the same bytes until they are acknowledged."""
    while True:
        response = attempt(method, url, headers, body)
        if response and response.status // 100 == 2:
            return response
        require(response is None or retries(response.status), response)
        time.sleep(PAUSE_SECONDS)


def read_lines() -> queue.Queue[Line]:
    lines: queue.Queue[Line] = queue.Queue()

    def read() -> None:
        for text in sys.stdin:
            lines.put(Line(text.rstrip("\n"), time.time_ns(), str(uuid.uuid4())))

    threading.Thread(target=read, daemon=True).start()
    return lines


def waiting(lines: queue.Queue[Line]) -> list[Line]:
    return [lines.get() for _ in range(lines.qsize())]


def batches(lines: queue.Queue[Line]) -> Iterator[list[Line]]:
    while True:
        first = lines.get()
        time.sleep(PAUSE_SECONDS)
        yield [first, *waiting(lines)]


def ndjson(items: list[tuple[object, object]]) -> bytes:
    return gzip.compress("".join(f"{json.dumps(part)}\n" for item in items for part in item).encode())


def varint(number: int) -> bytes:
    return bytes([number]) if number < 0x80 else bytes([number & 0x7F | 0x80]) + varint(number >> 7)


def field(number: int, value: bytes | str | int) -> bytes:
    """A field of protobuf."""
    if isinstance(value, int):
        return varint(number << 3) + varint(value)
    data = value.encode() if isinstance(value, str) else value
    return varint(number << 3 | 2) + varint(len(data)) + data


def push_request(batch: list[Line]) -> bytes:
    """Loki's `PushRequest` in a snappy block, which has one literal."""
    entries = b""
    for line in batch:
        seconds, nanoseconds = divmod(line.time_ns, 10**9)
        entries += field(2, field(1, field(1, seconds) + field(2, nanoseconds)) + field(2, line.text))
    data = field(1, field(1, '{filename="/var/log/shop.log", service_name="shop"}') + entries)
    return varint(len(data)) + struct.pack("<BI", 63 << 2, len(data) - 1) + data


def check_items(response: Response, action: str, count: int) -> None:
    statuses = [item[action]["status"] for item in json.loads(response.body)["items"]]
    require(len(statuses) == count and max(statuses) < 300, response)


def logstash_bulk(url: str, lines: queue.Queue[Line]) -> None:
    """Its output for Elasticsearch retries every failure of a whole request."""
    ask(f"{url}/", "HEAD")
    root = ask(f"{url}/")
    version = tuple(map(int, json.loads(root.body)["version"]["number"].split(".")))
    require(version >= (7, 14) and root.headers["X-Elastic-Product"] == "Elasticsearch", root)
    licence = ask(f"{url}/_license")
    require(json.loads(licence.body)["license"]["status"] == "active", licence)
    for batch in batches(lines):
        items: list[tuple[object, object]] = []
        for line in batch:
            document = {
                "@timestamp": line.timestamp(9),
                "@version": "1",
                "message": line.text,
                "event": {"original": line.text},
                "host": {"name": "web-1"},
                "service": {"name": "shop"},
            }
            items.append(({"index": {"_id": line.id, "_index": "shop", "routing": None}}, document))
        path = "_bulk?filter_path=errors,items.*.error,items.*.status"
        response = send(f"{url}/{path}", JSON | GZIP, ndjson(items), lambda status: status != 413)
        require(json.loads(response.body)["errors"] is False, response)
        check_items(response, "index", len(batch))


def filebeat_bulk(url: str, lines: queue.Queue[Line]) -> None:
    """After a failure it connects again. Here the lines that failed then go into a larger batch."""
    headers = {"Content-Type": "application/json; charset=UTF-8"} | GZIP
    failed: list[Line] = []
    require(json.loads(ask(url).body)["version"]["number"], "no version")
    for batch in batches(lines):
        failed += batch
        while failed:
            items: list[tuple[object, object]] = []
            for line in failed:
                document = {
                    "@timestamp": line.timestamp(3),
                    "message": line.text,
                    "log": {"offset": 0, "file": {"path": "/var/log/shop.log"}},
                    "agent": {"type": "filebeat", "version": "8.19.0"},
                    "host": {"name": "web-1"},
                    "service": {"name": "shop"},
                }
                items.append(({"create": {"_index": "filebeat-8.19.0", "_id": line.id}}, document))
            response = attempt("POST", f"{url}/_bulk", headers, ndjson(items))
            if response and response.status == 200:
                check_items(response, "create", len(failed))
                failed = []
            else:
                time.sleep(PAUSE_SECONDS)
                ask(url)
                failed += waiting(lines)


def vector_retries(status: int) -> bool:
    return is_temporary(status) and status != 501


def vector_bulk(url: str, lines: queue.Queue[Line]) -> None:
    """It drops a batch whose response has a failed item."""
    require(ask(f"{url}/_cluster/health").status == 200, "its health check fails")
    headers = {"Content-Type": "application/x-ndjson"} | GZIP
    for batch in batches(lines):
        items: list[tuple[object, object]] = []
        for line in batch:
            document = {"host": "web-1", "message": line.text, "source_type": "file", "timestamp": line.timestamp(9)}
            items.append(({"index": {"_index": "shop"}}, document))
        response = send(f"{url}/_bulk?timeout=60s", headers, ndjson(items), vector_retries)
        require(b'"errors":true' not in response.body, response)


def vector_loki(url: str, lines: queue.Queue[Line]) -> None:
    require(ask(f"{url}/ready").status == 200, "its health check fails")
    headers = PROTOBUF | {"Content-Encoding": "snappy"}
    for batch in batches(lines):
        send(f"{url}/loki/api/v1/push", headers, push_request(batch), vector_retries)


def promtail_loki(url: str, lines: queue.Queue[Line]) -> None:
    """Alloy's client descends from Promtail's. Neither names an encoding."""
    for batch in batches(lines):
        send(url, PROTOBUF, push_request(batch), is_temporary)


def logstash_loki(url: str, lines: queue.Queue[Line]) -> None:
    for batch in batches(lines):
        values = [[str(line.time_ns), line.text] for line in batch]
        body = {"streams": [{"stream": {"service": "shop"}, "values": values}]}
        send(url, JSON, json.dumps(body).encode(), is_temporary)


def collector_otlp(url: str, lines: queue.Queue[Line]) -> None:
    """It retries the statuses that OTLP's specification lists. Lines from files have only an observed time."""
    resource = field(1, field(1, field(1, "service.name") + field(2, field(1, "shop"))))
    for batch in batches(lines):
        records = b""
        for line in batch:
            observed = varint(11 << 3 | 1) + struct.pack("<Q", line.time_ns)
            records += field(2, observed + field(5, field(1, line.text)))
        body = gzip.compress(field(1, resource + field(2, records)))
        send(f"{url}/v1/logs", PROTOBUF | GZIP, body, lambda status: status in (429, 502, 503, 504))


SHIPPERS = {
    "logstash-bulk": logstash_bulk,
    "logstash-loki": logstash_loki,
    "filebeat-bulk": filebeat_bulk,
    "vector-bulk": vector_bulk,
    "vector-loki": vector_loki,
    "promtail-loki": promtail_loki,
    "alloy-loki": promtail_loki,
    "collector-otlp": collector_otlp,
}


def main() -> None:
    name, recipe = sys.argv[1:]
    (url,) = re.findall(r'"(http://127\.0\.0\.1:[^"]+)"', Path(recipe).read_text())
    SHIPPERS[name](url, read_lines())


if __name__ == "__main__":
    main()
