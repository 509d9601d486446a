"""Starts and stops the shop's processes, and configures them by variables, as an orchestrator would."""

import os
import socket
import subprocess
import sys
import time
from dataclasses import dataclass
from pathlib import Path

import requests

# The service of each instance.
SERVICES = {
    "storefront-1": "storefront",
    "catalog-1": "catalog",
    "payments-1": "payments",
    "mailer-1": "mailer",
    "mailer-2": "mailer",
}
START_TIMEOUT_S = 60
STOP_TIMEOUT_S = 3


class ShopError(Exception):
    """A reason why the shop can't run, and what to do about it."""


@dataclass(frozen=True)
class Instance:
    name: str
    url: str
    process: subprocess.Popen[bytes]


def listen(port: int) -> socket.socket:
    try:
        return socket.create_server(("127.0.0.1", port))
    except (OSError, OverflowError) as error:
        raise ShopError(f"Can't listen on port {port}: {error}. Choose other ports with --port.") from error


def url_of(listener: socket.socket) -> str:
    return f"http://127.0.0.1:{listener.getsockname()[1]}"


def telemetry_variables(name: str, otlp_url: str) -> dict[str, str]:
    attributes = f"service.namespace=shop,service.instance.id={name},host.name={socket.gethostname()}"
    return {
        "OTEL_SERVICE_NAME": SERVICES[name],
        "OTEL_RESOURCE_ATTRIBUTES": attributes,
        "OTEL_EXPORTER_OTLP_ENDPOINT": otlp_url,
        # The default of a minute would make you wait for the alerts.
        "OTEL_METRIC_EXPORT_INTERVAL": "5000",
        # Without this, the middleware uses the names from before the conventions for HTTP became stable.
        "OTEL_SEMCONV_STABILITY_OPT_IN": "http",
    }


def address_variables(listeners: dict[str, socket.socket]) -> dict[str, str]:
    """Lists the instances of each service in a variable such as MAILER_URLS."""
    urls: dict[str, list[str]] = {}
    for name, listener in listeners.items():
        urls.setdefault(SERVICES[name], []).append(url_of(listener))
    return {f"{service.upper()}_URLS": ",".join(its_urls) for service, its_urls in urls.items()}


def start(first_port: int, otlp_url: str) -> dict[str, Instance]:
    """Starts all instances on consecutive ports, or on free ones if the first port is 0."""
    listeners = {name: listen(first_port + index if first_port else 0) for index, name in enumerate(SERVICES)}
    # Your shell's settings for another application could send the shop's telemetry elsewhere.
    inherited = {key: value for key, value in os.environ.items() if not key.startswith("OTEL_")}
    shared = inherited | address_variables(listeners)
    instances = {}
    for name, listener in listeners.items():
        process = subprocess.Popen(  # noqa: S603
            [sys.executable, Path(__file__).with_name(f"{SERVICES[name]}.py")],
            env=shared | telemetry_variables(name, otlp_url) | {"SOCKET_FD": str(listener.fileno())},
            stdin=subprocess.PIPE,
            pass_fds=[listener.fileno()],
            # Ctrl-C then reaches only main.py, which stops the customers before the services.
            start_new_session=True,
        )
        instances[name] = Instance(name, url_of(listener), process)
        listener.close()
    return instances


def wait_until_ready(instance: Instance) -> None:
    """Sends one request, which waits in the socket's backlog until the service accepts it."""
    try:
        requests.get(f"{instance.url}/admin/health", timeout=START_TIMEOUT_S).raise_for_status()
    except requests.RequestException as error:
        raise ShopError(f"{instance.name} didn't start: {error}") from error


def check_running(instance: Instance) -> None:
    status = instance.process.poll()
    if status is not None:
        raise ShopError(f"{instance.name} has ended with the status {status}. Start the shop again.")


def stop(instances: list[Instance]) -> None:
    """Gives the services a moment to export what they still have."""
    for instance in instances:
        if instance.process.stdin:
            instance.process.stdin.close()
    deadline = time.monotonic() + STOP_TIMEOUT_S
    for instance in instances:
        try:
            instance.process.wait(deadline - time.monotonic())
        except subprocess.TimeoutExpired:
            instance.process.kill()
            instance.process.wait()
