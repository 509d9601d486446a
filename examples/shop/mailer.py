"""Confirms orders by mail. With its fault, the configuration has a wrong port, so the mail server refuses it."""

import logging
import time
from http import HTTPStatus

from flask import Flask, Response, request
from opentelemetry import metrics, trace

import service

SMTP_PORT = 587
MISTYPED_SMTP_PORT = 578
SMTP_LATENCY_S = 0.015

app = Flask(__name__)
logger = logging.getLogger("mailer")
tracer = trace.get_tracer("mailer")
mails = metrics.get_meter("mailer").create_counter("shop.mails", "{mail}", "Confirmations, by their outcome")


def configured_port() -> int:
    return MISTYPED_SMTP_PORT if service.fault.is_set() else SMTP_PORT


def send_mail(port: int) -> None:
    """Simulates a mail server. Nothing is sent."""
    with tracer.start_as_current_span("send mail", attributes={"shop.smtp.port": port}):
        if port != SMTP_PORT:
            raise ConnectionRefusedError("connection refused")
        time.sleep(SMTP_LATENCY_S)


@app.post("/confirmations")
def confirm() -> Response:
    order_id = request.get_json()["order_id"]
    port = configured_port()
    try:
        send_mail(port)
    except OSError:
        mails.add(1, {"outcome": "failed"})
        logger.exception("Can't confirm order %d: no mail server at the configured smtp_port %d", order_id, port)
        return Response(status=HTTPStatus.SERVICE_UNAVAILABLE)
    mails.add(1, {"outcome": "sent"})
    logger.info("Sent the confirmation of order %d", order_id)
    return Response(status=HTTPStatus.NO_CONTENT)


if __name__ == "__main__":
    service.serve(app)
