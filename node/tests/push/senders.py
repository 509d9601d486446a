"""Real clients send to three nodes, of which the test kills the first. The arguments are the nodes' ports, as JSON,
and the socket of a carbon-c-relay.

Prints a line when all are under way. When standard input ends, each sends a few rounds more. Then it prints
how many rounds each has sent. A round brings a new sample of value 1, or adds 1.
"""

import json
import logging
import pickle
import socket
import struct
import subprocess
import sys
import threading
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor

import grpc
import influxdb
import influxdb_client
import potsdb
import statsd
from datadog.dogstatsd import DogStatsd
from datadog_api_client import ApiClient, Configuration
from datadog_api_client.v2.api.metrics_api import MetricsApi
from influxdb_client.client.write_api import SYNCHRONOUS
from opentelemetry.exporter.otlp.proto.grpc.metric_exporter import OTLPMetricExporter as GrpcExporter
from opentelemetry.exporter.otlp.proto.http import Compression
from opentelemetry.exporter.otlp.proto.http.metric_exporter import OTLPMetricExporter as HttpExporter
from opentelemetry.sdk.metrics import Counter, Histogram, MeterProvider
from opentelemetry.sdk.metrics.export import AggregationTemporality, InMemoryMetricReader, MetricExporter
from opentelemetry.sdk.metrics.view import ExponentialBucketHistogramAggregation, View

import rebuilt

HOST = "127.0.0.1"
NODES: list[dict[str, int]] = json.loads(sys.argv[1])
URLS = [f"http://{HOST}:{node['http']}" for node in NODES]
DEADLINE = time.monotonic() + 120
ROUNDS = 4

# Sends the round that has this time, in seconds.
Round = Callable[[int], None]


def deliver(send: Callable[[int], object]) -> None:
    """Tries node after node until two have acknowledged, as if the first answer had been lost."""
    attempt = acknowledged = 0
    while acknowledged < 2:
        try:
            send(attempt % len(NODES))
            acknowledged += 1
        except Exception:
            if time.monotonic() > DEADLINE:
                raise
            time.sleep(0.02)
        attempt += 1


def otlp(name: str, exporters: list[MetricExporter], temporality: AggregationTemporality) -> Round:
    reader = InMemoryMetricReader({Counter: temporality, Histogram: temporality})
    view = View(instrument_name=f"{name}.native", aggregation=ExponentialBucketHistogramAggregation())
    meter = MeterProvider([reader], views=[view], shutdown_on_exit=False).get_meter(name)
    counter = meter.create_counter(name)
    histograms = [meter.create_histogram(f"{name}.{kind}") for kind in ("native", "classic")]

    def send(second: int) -> None:
        counter.add(1)
        for histogram in histograms:
            histogram.record(second % 7 + 0.5)
        data = reader.get_metrics_data()

        def export(node: int) -> None:
            assert exporters[node].export(data).name == "SUCCESS"

        deliver(export)

    return send


def influx_1(second: int) -> None:
    def send(node: int) -> None:
        client = influxdb.InfluxDBClient(HOST, NODES[node]["http"], database="d", retries=1, gzip=True)
        client.ping()
        client.create_database("d")
        point = {"measurement": "influx", "tags": {"a": "b, c"}, "fields": {"1": 1, "note": "x y"}, "time": second}
        client.write_points([point], time_precision="s")

    deliver(send)


def influx_2(second: int) -> None:
    def send(node: int) -> None:
        with influxdb_client.InfluxDBClient(URLS[node], token="t", org="o") as client:
            point = influxdb_client.Point("influx").field("2", True).time(second * 10**9)
            client.write_api(SYNCHRONOUS).write("b", record=point)

    deliver(send)


def datadog() -> Round:
    apis = [MetricsApi(ApiClient(Configuration(host=f"{url}/datadog", api_key={"apiKeyAuth": "k"}))) for url in URLS]

    def send(second: int) -> None:
        # Every other one is late.
        body = {"series": [{"metric": "datadog", "type": 1, "points": [{"timestamp": second ^ 1, "value": 1.0}]}]}
        deliver(lambda node: apis[node].submit_metrics(body, content_encoding="deflate"))

    return send


def zabbix(second: int) -> None:
    def send(node: int) -> None:
        command = ["zabbix_sender", "-z", HOST, "-p", str(NODES[node]["zabbix"]), "-T", "-i", "-"]
        subprocess.run(command, input=f"h zabbix[a,b] {second} 1\n".encode(), capture_output=True, check=True)

    deliver(send)


def replayed(agent: Callable[[str, int], None]) -> Round:
    return lambda second: deliver(lambda node: agent(URLS[node], second))


def unacknowledged() -> Round:
    """These never send again, so they use the nodes that stay. Those have to hold what comes while leaders change."""
    plain = statsd.TCPStatsClient(HOST, NODES[1]["statsd"])
    dog = DogStatsd(HOST, NODES[2]["statsd"], disable_telemetry=True, origin_detection_enabled=False)
    carbon = socket.create_connection((HOST, NODES[2]["graphite_pickle"]))
    relay = socket.socket(socket.AF_UNIX)
    relay.connect(sys.argv[2])

    def send(second: int) -> None:
        plain.incr("statsd")
        dog.increment("statsd")
        plain.timing("statsd_wait", 3)
        dog.distribution("statsd_wait", 300)
        tsdb.send("opentsdb", 1, timestamp=second)
        print(file=hot_shots.stdin, flush=True)
        relay.sendall(f"relayed 1 {second}\n".encode())
        message = pickle.dumps([("pickle", (second, 1))])
        carbon.sendall(struct.pack("!L", len(message)) + message)

    return send


def run(send: Round) -> int:
    first, rounds, left = int(time.time()) - 3_000, 0, ROUNDS
    while left > 0 and time.monotonic() < DEADLINE:
        left -= killed.is_set()
        send(first + rounds)
        rounds += 1
        if rounds == ROUNDS:
            under_way.release()
        time.sleep(0.1)
    return rounds


logging.disable()
killed, under_way = threading.Event(), threading.Semaphore(0)
tsdb = potsdb.Client(HOST, NODES[1]["opentsdb"], host_tag="h")
HOT_SHOTS = f"""
const client = new (require("hot-shots"))({{host: "{HOST}", port: {NODES[1]["statsd"]}}});
require("readline").createInterface(process.stdin)
  .on("line", () => client.increment("hot_shots", {{a: "b"}}))
  .on("close", () => client.increment("hot_shots", 0, 1, {{a: "b"}}, () => client.close()));
console.log("ready");
"""
hot_shots = subprocess.Popen(["node", "-e", HOT_SHOTS], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
hot_shots.stdout.readline()
# The exporters try a dead node again until their time is up.
timeouts = [0.7, 10, 10]
by_http = [HttpExporter(f"{url}/v1/metrics", timeout=s, compression=Compression.Gzip) for url, s in zip(URLS, timeouts)]
by_grpc = [
    GrpcExporter(f"{HOST}:{node['grpc']}", insecure=True, timeout=s, compression=grpc.Compression.Gzip)
    for node, s in zip(NODES, timeouts)
]
senders = {
    "cumulative": otlp("cumulative", by_http, AggregationTemporality.CUMULATIVE),
    "delta": otlp("delta", by_grpc, AggregationTemporality.DELTA),
    "influx_1": influx_1,
    "influx_2": influx_2,
    "datadog": datadog(),
    "zabbix": zabbix,
    "unacknowledged": unacknowledged(),
    **{agent.__name__: replayed(agent) for agent in rebuilt.AGENTS},
}
with ThreadPoolExecutor(len(senders)) as pool:
    results = pool.map(run, senders.values())
    for _ in senders:
        under_way.acquire(timeout=max(0, DEADLINE - time.monotonic()))
    print("under way", flush=True)
    sys.stdin.read()
    killed.set()
    sent = dict(zip(senders, results))
tsdb.wait()
hot_shots.communicate()
print(json.dumps(sent), flush=True)
