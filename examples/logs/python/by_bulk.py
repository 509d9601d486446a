"""Sends each line of the standard input with Elasticsearch's client."""

import os
import sys
import uuid
from collections.abc import Iterator
from datetime import UTC, datetime

from elasticsearch import Elasticsearch, helpers

QUORATE_URL = os.environ.get("QUORATE_URL", "http://127.0.0.1:7400")


def actions() -> Iterator[dict[str, object]]:
    for line in sys.stdin:
        document = {"@timestamp": datetime.now(UTC), "service": {"name": "shop"}, "message": line.rstrip("\n")}
        # With an id, a line that is sent again is stored once.
        yield {"_index": "shop", "_id": str(uuid.uuid4()), "_source": document}


def main() -> None:
    # By default, the client makes four attempts without a pause, and then raises an exception.
    client = Elasticsearch(
        f"{QUORATE_URL}/elasticsearch",
        max_retries=1_000,
        retry_on_timeout=True,
        retry_backoff_base=0.5,
        retry_backoff_cap=30,
    )
    # A request is sent when it is full, or when no line has come for a second. Raise its size for a busy program.
    helpers.bulk(client, actions(), chunk_size=10, flush_after_seconds=1)


if __name__ == "__main__":
    main()
