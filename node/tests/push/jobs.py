"""Batch jobs that push with Prometheus's client. Each line of input is a list of jobs, which run at the same time."""

import json
import sys
from concurrent.futures import ThreadPoolExecutor

from prometheus_client import CollectorRegistry, Gauge, delete_from_gateway, push_to_gateway, pushadd_to_gateway

# The client writes both in base64.
KEY = {"path": "/var/tmp", "instance": ""}


def run(method: str, address: str, job: str, values: dict[str, float]) -> None:
    registry = CollectorRegistry()
    for name, value in values.items():
        Gauge(name, "What a job did", ["path", "instance"], registry=registry).labels("own", "own").set(value)
    match method:
        case "PUT":
            push_to_gateway(address, job, registry, KEY, timeout=120, compression="gzip")
        case "POST":
            pushadd_to_gateway(address, job, registry, KEY, timeout=120)
        case "DELETE":
            delete_from_gateway(address, job, KEY, timeout=120)


print("ready", flush=True)
for line in sys.stdin:
    with ThreadPoolExecutor(6) as pool:
        list(pool.map(lambda job: run(*job), json.loads(line)))
    print("done", flush=True)
