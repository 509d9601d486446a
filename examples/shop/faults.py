"""The shop's faults, and the server that switches them on and off."""

import logging
import socket
import threading
from dataclasses import dataclass
from http import HTTPStatus

import requests
from flask import Flask, Response
from werkzeug.serving import make_server

from instances import Instance

TIMEOUT_S = 10


@dataclass(frozen=True)
class Fault:
    instance: str
    effect: str
    alert: str


FAULTS = {
    "payments": Fault("payments-1", "payments raises exceptions", "CheckoutErrors"),
    "catalog": Fault("catalog-1", "the catalog's queries time out", "SlowProductPages"),
    "mailer": Fault("mailer-2", "one of two mailers has a bad configuration", "MailsFailing"),
}


def text(message: str, status: HTTPStatus = HTTPStatus.OK) -> Response:
    return Response(f"{message}\n", status, mimetype="text/plain")


def usage(url: str) -> str:
    commands = {name: f"curl -X POST {url}/break/{name}" for name in FAULTS}
    width = max(len(command) for command in commands.values())
    lines = [f"  {commands[name]:{width}}   # {fault.effect}" for name, fault in FAULTS.items()]
    return "\n".join(["Break the shop with one of these:", "", *lines, "", "To undo one, replace break with mend."])


def serve(listener: socket.socket, url: str, instances: dict[str, Instance]) -> None:
    """Serves POST /break/FAULT and POST /mend/FAULT in the background."""
    app = Flask(__name__)

    @app.post("/<any(break, mend):action>/<name>")
    def switch(action: str, name: str) -> Response:
        if name not in FAULTS:
            return text(f"There is no fault {name!r}. {usage(url)}", HTTPStatus.NOT_FOUND)
        fault = FAULTS[name]
        method = "PUT" if action == "break" else "DELETE"
        try:
            switched = requests.request(method, f"{instances[fault.instance].url}/admin/fault", timeout=TIMEOUT_S)
            switched.raise_for_status()
        except requests.RequestException as error:
            return text(f"Can't {action} {fault.instance}: {error}", HTTPStatus.BAD_GATEWAY)
        if action == "break":
            return text(f"Now {fault.effect}. {fault.alert} fires within 30 seconds.")
        return text(f"{fault.instance} works again. {fault.alert} resolves in about 30 seconds.")

    @app.errorhandler(HTTPStatus.NOT_FOUND)
    @app.errorhandler(HTTPStatus.METHOD_NOT_ALLOWED)
    def explain(_error: Exception) -> Response:
        return text(usage(url), HTTPStatus.NOT_FOUND)

    logging.getLogger("werkzeug").setLevel(logging.WARNING)
    server = make_server("127.0.0.1", 0, app, threaded=True, fd=listener.fileno())
    threading.Thread(target=server.serve_forever, daemon=True).start()
