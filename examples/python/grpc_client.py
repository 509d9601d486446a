"""Writes a minute of samples by gRPC and reads them back. docs/guides/grpc.md says how to make the stubs.

python3 grpc_client.py host-1:7401,10.0.0.2:7401
"""

import json
import socket
import struct
import sys
import time

import grpc
from quorate.v1 import query_pb2, query_pb2_grpc, write_pb2, write_pb2_grpc

# Calls go to the nodes in turn, and are repeated at another one. Sending a sample twice is harmless.
SERVICE_CONFIG = {
    "loadBalancingConfig": [{"round_robin": {}}],
    "methodConfig": [
        {
            "name": [{}],
            "retryPolicy": {
                "maxAttempts": 5,
                "initialBackoff": "0.2s",
                "maxBackoff": "2s",
                "backoffMultiplier": 2,
                "retryableStatusCodes": ["UNAVAILABLE"],
            },
        }
    ],
}
TIMEOUT_S = 30


def resolved(address: str) -> str:
    host, _, port = address.rpartition(":")
    try:
        return f"{socket.gethostbyname(host)}:{port}"
    except OSError as error:
        sys.exit(f"expected HOST:PORT with an IPv4 address, found {address}: {error}")


def connect(addresses: str) -> grpc.Channel:
    """`ipv4:` takes a list of addresses. `dns:///name:7401` takes all addresses of a name."""
    # Without an authority, the library sends the whole list as one, which HTTP/2 doesn't allow.
    options = [("grpc.service_config", json.dumps(SERVICE_CONFIG)), ("grpc.default_authority", "quorate")]
    target = "ipv4:" + ",".join(map(resolved, addresses.split(",")))
    return grpc.insecure_channel(target, options, compression=grpc.Compression.Gzip)


def write(channel: grpc.Channel, now_ms: int) -> None:
    labels = [write_pb2.Label(name="__name__", value="room_celsius"), write_pb2.Label(name="room", value="lab")]
    samples = [write_pb2.Sample(timestamp=now_ms - ago_s * 1000, value=21.5 + ago_s / 30) for ago_s in (60, 30, 0)]
    request = write_pb2.WriteRequest(timeseries=[write_pb2.TimeSeries(labels=labels, samples=samples)])
    response = write_pb2_grpc.WriteStub(channel).Write(request, timeout=TIMEOUT_S)
    if response.HasField("error"):
        sys.exit(f"a part was not stored, so send it again: {response.error.message}")
    for rejection in response.rejections:
        print(f"refused for good: {rejection.first}")
    print(f"stored {response.samples_stored}")


def values(series: query_pb2.MatrixSeries) -> tuple[float, ...]:
    """The values of a series are the bits of doubles."""
    count = len(series.value_bits)
    return struct.unpack(f"<{count}d", struct.pack(f"<{count}Q", *series.value_bits))


def query(channel: grpc.Channel, now_ms: int) -> None:
    instant = query_pb2.InstantRequest(query="room_celsius", time_ms=now_ms)
    for message in query_pb2_grpc.StreamingQueryStub(channel).Instant(instant, timeout=TIMEOUT_S):
        for sample in message.vector.samples:
            print("now", {label.name: label.value for label in sample.labels}, sample.value)
    window = query_pb2.RangeRequest(query="room_celsius", start_ms=now_ms - 60_000, end_ms=now_ms, step_ms=30_000)
    for message in query_pb2_grpc.QueryStub(channel).Range(window, timeout=TIMEOUT_S):
        for series in message.series:
            print("range", values(series))


def main() -> None:
    now_ms = time.time_ns() // 1_000_000
    with connect(sys.argv[1] if len(sys.argv) > 1 else "127.0.0.1:7401") as channel:
        write(channel, now_ms)
        query(channel, now_ms)


if __name__ == "__main__":
    main()
