"""Runs a range query over gRPC, loads the result into pandas, and plots it. docs/guides/grpc.md says how to set it up.

python3 plot.py 'rate(node_cpu_seconds_total{mode="user"}[5m])' --hours 6 --output cpu.png
"""

import argparse
import json
import sys
import time
from collections import defaultdict

import grpc
import numpy as np
import pandas as pd
from matplotlib.dates import AutoDateLocator, ConciseDateFormatter
from matplotlib.figure import Figure
from quorate.v1.query_pb2 import MatrixSeries, RangeRequest, RangeResponse

STEPS = 360
TIMEOUT_S = 60
MAX_LEGEND_ENTRIES = 10


def series_name(series: MatrixSeries) -> str:
    labels = {label.name: label.value for label in series.labels}
    name = labels.pop("__name__", "")
    pairs = ", ".join(f"{key}={json.dumps(value, ensure_ascii=False)}" for key, value in labels.items())
    return f"{name}{{{pairs}}}"


def query_range(channel: grpc.Channel, request: RangeRequest, tenant: str) -> pd.DataFrame:
    """Returns a row for each step and a column for each series. A step without a sample is NaN."""
    call = channel.unary_stream("/quorate.v1.Query/Range", RangeRequest.SerializeToString, RangeResponse.FromString)
    columns: defaultdict[str, dict[int, float]] = defaultdict(dict)
    for message in call(request, timeout=TIMEOUT_S, metadata=(("x-scope-orgid", tenant),)):
        for warning in message.warnings:
            print(f"warning: {warning}", file=sys.stderr)
        # A large series arrives in several pieces.
        for piece in message.series:
            if piece.histograms:
                print(f"warning: {series_name(piece)} has native histograms; try histogram_quantile", file=sys.stderr)
            values = np.array(piece.value_bits, dtype=np.uint64).view(np.float64)
            columns[series_name(piece)].update(zip(piece.timestamps, values.tolist(), strict=True))
    steps_ms = list(range(request.start_ms, request.end_ms + 1, request.step_ms))
    frame = pd.DataFrame(columns, index=steps_ms, dtype=float)
    return frame.set_axis(pd.to_datetime(steps_ms, unit="ms", utc=True))


def plot(frame: pd.DataFrame, title: str, output: str) -> None:
    figure = Figure(figsize=(10, 5), layout="constrained")
    axes = figure.subplots()
    lines = axes.plot(frame.index, frame.to_numpy())
    # Matplotlib would read the text between two dollar signs as mathematics.
    axes.set_title(title, parse_math=False)
    if len(lines) <= MAX_LEGEND_ENTRIES:
        for text in axes.legend(lines, frame.columns).get_texts():
            text.set_parse_math(False)
    axes.xaxis.set_major_formatter(ConciseDateFormatter(AutoDateLocator()))
    axes.set_xlabel("UTC")
    axes.grid(alpha=0.3)
    figure.savefig(output)


def main() -> None:
    parser = argparse.ArgumentParser(description="Plots a PromQL query.")
    parser.add_argument("query")
    parser.add_argument("--endpoint", default="127.0.0.1:7401")
    parser.add_argument("--tenant", default="default")
    parser.add_argument("--hours", type=float, default=1.0)
    parser.add_argument("--output", default="plot.png")
    args = parser.parse_args()

    end_ms = time.time_ns() // 1_000_000
    step_ms = max(1, round(args.hours * 3_600_000 / STEPS))
    request = RangeRequest(query=args.query, start_ms=end_ms - STEPS * step_ms, end_ms=end_ms, step_ms=step_ms)
    try:
        with grpc.insecure_channel(args.endpoint) as channel:
            frame = query_range(channel, request, args.tenant)
    except grpc.RpcError as error:
        sys.exit(f"the query failed: {error.details()}")
    if frame.empty:
        sys.exit("the query returned no series")
    print(frame.agg(["min", "mean", "max"]).T.to_string())
    plot(frame, args.query, args.output)


if __name__ == "__main__":
    main()
