"""Two of librdkafka's mock brokers, and its producer. Arguments: a folder, and a SASL mechanism or nothing.

With a mechanism, the brokers stand behind TLS and a login, which the mock lacks. librdkafka's producer passes both too.
Without one, two further arguments are addresses to serve them at, because the mock listens only on loopback.
Prints the brokers' addresses. Then each line of input is a command, answered by a line when it is done.
"""

import base64
import contextlib
import ctypes
import hashlib
import hmac
import json
import socket
import ssl
import struct
import subprocess
import sys
import threading
from collections.abc import Generator
from pathlib import Path

from confluent_kafka import Producer

HOST = "127.0.0.1"
FOLDER, MECHANISM = Path(sys.argv[1]), sys.argv[2]
USER, PASSWORD = b"ann", b"hush"
# Partition n gets codec n.
CODECS = ["none", "gzip", "snappy", "lz4", "zstd"]
TOPICS = {"influx": len(CODECS), "otlp": 1, "remote": 1}
FETCH, HANDSHAKE, API_VERSIONS, AUTHENTICATE = 1, 17, 18, 36
# The connections that have fetched, and those of them whose login has run out.
readers: set[socket.socket] = set()
ended: set[socket.socket] = set()
fetched = threading.Condition()

lib = ctypes.CDLL(next(line.split(maxsplit=5)[5] for line in Path("/proc/self/maps").read_text().splitlines() if "/librdkafka" in line))
lib.rd_kafka_new.restype = lib.rd_kafka_mock_cluster_new.restype = ctypes.c_void_p
lib.rd_kafka_mock_cluster_bootstraps.restype = ctypes.c_char_p
mock = ctypes.c_void_p(lib.rd_kafka_mock_cluster_new(ctypes.c_void_p(lib.rd_kafka_new(0, None, None, ctypes.c_size_t(0))), 2))


def login(first: bytes) -> Generator[bytes | None, bytes, None]:
    """Answers a client's messages; None refuses it."""
    if MECHANISM == "PLAIN":
        yield b"" if first.split(b"\0")[1:] == [USER, PASSWORD] else None
        return
    digest = "sha" + MECHANISM[-3:]
    challenge = b"r=" + first.removeprefix(b"n,,n=" + USER + b",r=") + b"more,s=c2FsdA==,i=4096"
    last, proof = (yield challenge).split(b",p=")
    said = b",".join([first[3:], challenge, last])
    salted = hashlib.pbkdf2_hmac(digest, PASSWORD, b"salt", 4096)
    key = hmac.digest(salted, b"Client Key", digest)
    signature = hmac.digest(hashlib.new(digest, key).digest(), said, digest)
    ours = hmac.digest(hmac.digest(salted, b"Server Key", digest), said, digest)
    yield b"v=" + base64.b64encode(ours) if bytes(a ^ b for a, b in zip(key, signature)) == base64.b64decode(proof) else None


def framed(body: bytes) -> bytes:
    return struct.pack(">i", len(body)) + body


def offer_sasl(answer: bytes, version: int) -> bytes:
    if version > 2:
        return struct.pack(">hihhh", 35, 1, API_VERSIONS, 0, 2)
    return struct.pack(">hi6h", 0, int.from_bytes(answer[2:6], "big") + 2, HANDSHAKE, 0, 1, AUTHENTICATE, 0, 0) + answer[6:]


def guard(plain: socket.socket, tls: ssl.SSLContext, port: int) -> None:
    with contextlib.suppress(OSError), tls.wrap_socket(plain, server_side=True) as client, socket.create_connection((HOST, port)) as broker:
        requests, answers, steps, is_in = client.makefile("rb"), broker.makefile("rb"), None, False
        while request := requests.read(int.from_bytes(requests.read(4), "big")):
            key, version, _, name_bytes = struct.unpack_from(">hhih", request)
            body = request[10 + name_bytes :]
            if client in ended:
                return
            if key == FETCH and client not in readers:
                with fetched:
                    readers.add(client)
                    fetched.notify()
            if key == HANDSHAKE:
                answer = struct.pack(">hi", 0 if body[2:] == MECHANISM.encode() else 33, 1) + body
            elif key == AUTHENTICATE:
                said = steps.send(body[4:]) if steps else next(steps := login(body[4:]))
                is_in = said is not None and not said.startswith(b"r=")
                answer = struct.pack(">hh", 58 if said is None else 0, -1) + framed(said or b"")
            elif is_in or key == API_VERSIONS:
                broker.sendall(framed(request))
                answer = answers.read(int.from_bytes(answers.read(4), "big"))[4:]
                answer = offer_sasl(answer, version) if key == API_VERSIONS else answer
            else:
                return
            client.sendall(framed(request[4:8] + answer))


def stand_before(broker: int, address: str) -> str:
    tls = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
    tls.load_cert_chain(FOLDER / "broker.crt", FOLDER / "broker.key")
    listener = socket.create_server((HOST, 0))

    def accept() -> None:
        while True:
            threading.Thread(target=guard, args=(listener.accept()[0], tls, int(address.split(":")[1])), daemon=True).start()

    threading.Thread(target=accept, daemon=True).start()
    lib.rd_kafka_mock_broker_set_host_port(mock, broker, HOST.encode(), listener.getsockname()[1])
    return f"{HOST}:{listener.getsockname()[1]}"


def copy(source: socket.socket, sink: socket.socket) -> None:
    with contextlib.suppress(OSError):
        while data := source.recv(65536):
            sink.sendall(data)
    with contextlib.suppress(OSError):
        sink.shutdown(socket.SHUT_RDWR)


def publish(broker: int, address: str, public: str) -> str:
    host, port = public.split(":")
    listener = socket.create_server((host, int(port)))

    def accept() -> None:
        while True:
            ends = listener.accept()[0], socket.create_connection((HOST, int(address.split(":")[1])))
            for source, sink in ends, ends[::-1]:
                threading.Thread(target=copy, args=(source, sink), daemon=True).start()

    threading.Thread(target=accept, daemon=True).start()
    lib.rd_kafka_mock_broker_set_host_port(mock, broker, host.encode(), int(port))
    return public


def lead(broker: int) -> None:
    for topic, partitions in TOPICS.items():
        for partition in range(partitions):
            assert lib.rd_kafka_mock_partition_set_leader(mock, topic.encode(), partition, broker) == 0


def main() -> None:
    for topic, partitions in TOPICS.items():
        assert lib.rd_kafka_mock_topic_create(mock, topic.encode(), partitions, 2) == 0
    lead(1)
    addresses, settings = lib.rd_kafka_mock_cluster_bootstraps(mock).decode().split(","), {}
    if MECHANISM:
        make = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=broker -out broker.crt -keyout broker.key"
        make += f" -addext subjectAltName=IP:{HOST} -addext basicConstraints=CA:FALSE"
        subprocess.run(make.split(), cwd=FOLDER, check=True, capture_output=True)
        addresses = [stand_before(broker, address) for broker, address in enumerate(addresses, 1)]
        settings = {"security.protocol": "SASL_SSL", "ssl.ca.location": str(FOLDER / "broker.crt"), "sasl.mechanism": MECHANISM}
        settings |= {"sasl.username": USER.decode(), "sasl.password": PASSWORD.decode()}
    elif sys.argv[3:]:
        addresses = [publish(broker, *pair) for broker, pair in enumerate(zip(addresses, sys.argv[3:]), 1)]
    settings |= {"bootstrap.servers": ",".join(addresses), "linger.ms": 1_000, "max.in.flight": 1}
    producers = [Producer(settings | {"compression.type": codec}) for codec in CODECS]
    print(",".join(addresses), flush=True)
    for line in sys.stdin:
        match json.loads(line):
            case ["lead", broker]:
                lead(broker)
            case ["end_sessions", returning]:
                with fetched:
                    ended.update(readers)
                    while len(readers - ended) < returning:
                        assert fetched.wait(60)
            case ["expire", topic, before]:
                assert lib.rd_kafka_mock_partition_delete_records(mock, topic.encode(), 0, ctypes.c_int64(before)) == 0
            case ["send", topic, partition, messages]:
                producers[partition].list_topics(topic, 60)
                for time_ms, value in messages:
                    producers[partition].produce(topic, bytes(value), b"key", partition, timestamp=time_ms, headers={"a": "b"})
                assert producers[partition].flush(60) == 0
        print("done", flush=True)


main()
