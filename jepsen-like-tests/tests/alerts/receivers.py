"""A mail server (aiosmtpd, with STARTTLS and a login) and webhooks, on free ports of loopback.

    receivers.py CERTIFICATE KEY

Prints its ports, then each notification, as lines of JSON. The path of a webhook says how it behaves.
"""

import asyncio
import email
import json
import ssl
import sys
import threading
import time
from collections import Counter
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from aiosmtpd.smtp import SMTP, Envelope, Session

RETRY_AFTER_SECONDS = 4
lock = threading.Lock()
calls: Counter[str] = Counter()


def note(way: str, key: str, subject: str) -> int:
    """Prints a notification, and returns how many came this way."""
    with lock:
        print(json.dumps({"way": way, "id": key, "subject": subject, "at_ms": time.time_ns() // 10**6}), flush=True)
        calls[way] += 1
        return calls[way]


class Hook(BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        message = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        subject = " ".join([message["status"], *message["groupLabels"].values()])
        is_first = note(self.path, self.headers["Idempotency-Key"], subject) == 1
        if self.path == "/slow" and is_first:
            self.rfile.read()  # until the sender gives up
            return
        if self.path == "/limited" and is_first:
            self.send_response(429)
            self.send_header("Retry-After", str(RETRY_AFTER_SECONDS))
        elif self.path == "/busy" and is_first:
            self.send_response(503)
        else:
            self.send_response(403 if self.path == "/refusing" else 200)
        self.send_header("Content-Length", "0")
        self.end_headers()


class Mailbox:
    async def handle_DATA(self, _server: SMTP, _session: Session, envelope: Envelope) -> str:
        mail = email.message_from_bytes(envelope.content)
        note(envelope.rcpt_tos[0], mail["Message-ID"], " ".join(mail["Subject"].split()))
        return "250 taken"


def hook(tls: ssl.SSLContext | None) -> int:
    server = ThreadingHTTPServer(("127.0.0.1", 0), Hook)
    server.socket.listen(128)
    if tls:
        server.socket = tls.wrap_socket(server.socket, server_side=True, do_handshake_on_connect=False)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    return server.server_port


async def main() -> None:
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(sys.argv[1], sys.argv[2])

    def session() -> SMTP:
        return SMTP(
            Mailbox(),
            hostname="mail.test",
            tls_context=tls,
            require_starttls=True,
            auth_required=True,
            auth_callback=lambda _mechanism, user, password: (user, password) == (b"quorate", b"sesame"),
        )

    mail = await asyncio.get_running_loop().create_server(session, "127.0.0.1", 0)
    print(json.dumps({"smtp": mail.sockets[0].getsockname()[1], "http": hook(None), "https": hook(tls)}), flush=True)
    await mail.serve_forever()


asyncio.run(main())
