"""What all services share: a server, a health check, and the switch of the service's fault."""

import logging
import os
import sys
import threading
from http import HTTPStatus

from flask import Flask, Response, request
from werkzeug.serving import make_server

import telemetry

logger = logging.getLogger(__name__)

# While this event is set, the process shows the fault of its service.
fault = threading.Event()


def report_health() -> Response:
    return Response(status=HTTPStatus.NO_CONTENT)


def switch_fault() -> Response:
    if request.method == "PUT":
        fault.set()
    else:
        fault.clear()
    return Response(status=HTTPStatus.NO_CONTENT)


def serve(app: Flask) -> None:
    """Serves on the socket that main.py has passed on, until the standard input closes."""
    app.add_url_rule("/admin/health", view_func=report_health)
    app.add_url_rule("/admin/fault", view_func=switch_fault, methods=["PUT", "DELETE"])
    telemetry.instrument(app)
    server = make_server("127.0.0.1", 0, app, threaded=True, fd=int(os.environ["SOCKET_FD"]))
    threading.Thread(target=server.serve_forever, daemon=True).start()
    logger.info("Listening on port %d", server.socket.getsockname()[1])
    # The kernel closes the pipe even if main.py is killed, so no service outlives it.
    sys.stdin.read()
    logger.info("Shutting down")
