"""Copies the documents of an index of Elasticsearch or OpenSearch to Quorate. It needs only Python's standard library.

    python3 copy_history.py http://elastic:9200 'logs-*' http://127.0.0.1:7400 --before 2026-03-01T12:00:00Z

Each document keeps its id, so a second run stores only what the first has missed. ELASTICSEARCH_AUTHORIZATION and
QUORATE_AUTHORIZATION are the values of the header Authorization, and SSL_CERT_FILE names a file of CA certificates.
"""

import argparse
import json
import os
import sys
import time
import urllib.error
import urllib.parse
import urllib.request
from collections.abc import Iterator
from typing import Any

PAGE_DOCUMENTS = 1_000
# The server keeps its position for this long, which outlasts all attempts to store a page.
SCROLL = "30m"
ATTEMPTS = 60
PAUSE_SECONDS = 5


def post(url: str, variable: str, media: str, body: str) -> dict[str, Any]:
    headers = {"Content-Type": media}
    if authorization := os.environ.get(variable):
        headers["Authorization"] = authorization
    request = urllib.request.Request(url, body.encode(), headers)  # noqa: S310
    with urllib.request.urlopen(request, timeout=120) as response:  # noqa: S310
        result: dict[str, Any] = json.load(response)
        return result


def describe(error: OSError) -> str:
    body = error.read().decode(errors="replace") if isinstance(error, urllib.error.HTTPError) else ""
    return f"{error} {body}".strip()


def pages(source: str, index: str, before: str) -> Iterator[list[dict[str, Any]]]:
    """A request for the next page is not retried, because that could skip a page."""
    url = f"{source}/{urllib.parse.quote(index, safe='*,')}/_search?scroll={SCROLL}"
    body: object = {"size": PAGE_DOCUMENTS, "sort": ["_doc"], "query": {"range": {"@timestamp": {"lt": before}}}}
    while True:
        try:
            page = post(url, "ELASTICSEARCH_AUTHORIZATION", "application/json", json.dumps(body))
        except OSError as error:
            sys.exit(f"Can't read {index} at {source}: {describe(error)}")
        if page["timed_out"] or page["_shards"]["successful"] < page["_shards"]["total"]:
            sys.exit(f"Not all shards of {index} have responded; run this again: {page['_shards']}")
        if not page["hits"]["hits"]:
            return
        yield page["hits"]["hits"]
        url, body = f"{source}/_search/scroll", {"scroll": SCROLL, "scroll_id": page["_scroll_id"]}


def store(target: str, hits: list[dict[str, Any]]) -> None:
    items = (({"create": {"_index": hit["_index"], "_id": hit["_id"]}}, hit["_source"]) for hit in hits)
    body = "".join(f"{json.dumps(part, ensure_ascii=False)}\n" for item in items for part in item)
    for _ in range(ATTEMPTS):
        try:
            post(f"{target}/elasticsearch/_bulk", "QUORATE_AUTHORIZATION", "application/x-ndjson", body)
            return
        except OSError as error:
            print(f"Can't write to {target}: {describe(error)}", file=sys.stderr)
            if isinstance(error, urllib.error.HTTPError) and error.code < 500:
                break
            time.sleep(PAUSE_SECONDS)
    sys.exit("The copy is incomplete. Remove the cause, and run this again.")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("source", help="the URL of Elasticsearch or OpenSearch")
    parser.add_argument("index", help="an index, a data stream or a pattern")
    parser.add_argument("target", help="the URL of a node")
    parser.add_argument("--before", default="now", help="copy the documents whose @timestamp is earlier than this")
    arguments = parser.parse_args()
    copied = 0
    for hits in pages(arguments.source.rstrip("/"), arguments.index, arguments.before):
        store(arguments.target.rstrip("/"), hits)
        copied += len(hits)
        print(f"{copied} documents are copied", flush=True)
    if copied == 0:
        sys.exit(f"{arguments.index} has no document with an @timestamp before {arguments.before}.")


if __name__ == "__main__":
    main()
