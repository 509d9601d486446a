"""Runs a small shop with its customers, which sends metrics, logs and traces to Quorate. Ctrl-C stops it."""

import argparse
import json
import os
import signal
import sys
import threading
import time
from pathlib import Path

import requests

import faults
import instances
import load
from instances import Instance, ShopError

RULES = Path(__file__).with_name("alerts.yml")
RULES_TIMEOUT_S = 30
WATCH_INTERVAL_S = 0.5
NO_CLUSTER_ADVICE = "Start `make run` in another terminal, or pass --quorate URL."


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--quorate", metavar="URL", help="a node's HTTP address (default: the development cluster)")
    parser.add_argument(
        "--port",
        type=int,
        default=8100,
        help="the port that switches faults; the services take the next five, and 0 takes free ones (default: 8100)",
    )
    parser.add_argument("--json", action="store_true", help="print the addresses as one line of JSON, for scripts")
    return parser.parse_args()


def development_cluster_url() -> str:
    """Reads the address from the cluster's directory, because the cluster takes another port if 7400 isn't free."""
    data_home = Path(os.environ.get("XDG_DATA_HOME") or Path.home() / ".local/share")
    try:
        cluster = json.loads((data_home / "quorate/dev/cluster.json").read_text())
    except FileNotFoundError as error:
        raise ShopError(f"No development cluster is running. {NO_CLUSTER_ADVICE}") from error
    return f"http://{cluster['nodes'][0]['http']}"


def apply_rules(quorate_url: str) -> None:
    """Does the same as `quorate rules apply --namespace shop alerts.yml`."""
    try:
        response = requests.post(f"{quorate_url}/config/v1/rules/shop", RULES.read_bytes(), timeout=RULES_TIMEOUT_S)
    except requests.RequestException as error:
        raise ShopError(f"Can't reach Quorate at {quorate_url}. {NO_CLUSTER_ADVICE}\n{error}") from error
    if not response.ok:
        raise ShopError(f"{quorate_url} refused the rules in {RULES} with {response.status_code}: {response.text}")


def greeting(quorate_url: str, faults_url: str) -> str:
    return f"""The shop is running, and sends metrics, logs and traces to Quorate. Ctrl-C stops it.

Open {quorate_url}/alerts to watch its alerts. Each fault fires one within 30 seconds.

{faults.usage(faults_url)}"""


def watch(running: list[Instance], parent_pid: int) -> None:
    """Returns when the parent process has ended."""
    while os.getppid() == parent_pid:
        for instance in running:
            instances.check_running(instance)
        time.sleep(WATCH_INTERVAL_S)


def run(arguments: argparse.Namespace) -> None:
    parent_pid = os.getppid()
    quorate_url = (arguments.quorate or development_cluster_url()).rstrip("/")
    listener = instances.listen(arguments.port)
    faults_url = instances.url_of(listener)
    apply_rules(quorate_url)
    running = instances.start(arguments.port + 1 if arguments.port else 0, quorate_url)
    stopping = threading.Event()
    try:
        for instance in running.values():
            instances.wait_until_ready(instance)
        faults.serve(listener, faults_url, running)
        threading.Thread(target=load.generate, args=(running["storefront-1"].url, stopping), daemon=True).start()
        addresses = {"faults": faults_url, "quorate": quorate_url}
        print(json.dumps(addresses) if arguments.json else greeting(quorate_url, faults_url), flush=True)
        watch(list(running.values()), parent_pid)
    finally:
        stopping.set()
        instances.stop(list(running.values()))


def main() -> None:
    # A proxy from the environment couldn't reach this machine's loopback.
    os.environ["no_proxy"] = f"127.0.0.1,{os.environ.get('no_proxy') or os.environ.get('NO_PROXY', '')}"
    for stop_signal in (signal.SIGINT, signal.SIGTERM):
        signal.signal(stop_signal, lambda _signal, _frame: sys.exit())
    try:
        run(parse_arguments())
    except ShopError as error:
        sys.exit(str(error))


if __name__ == "__main__":
    main()
