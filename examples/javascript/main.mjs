// Sends a counter and a histogram to Quorate with the OpenTelemetry SDK.
//
//   npm ci
//   node main.mjs http://127.0.0.1:7400
//   quorate query 'orders_total{job="javascript-shop"}'
//
// A token goes into the environment: OTEL_EXPORTER_OTLP_HEADERS="Authorization=Bearer%20TOKEN".

import { hostname } from "node:os";
import { DiagConsoleLogger, DiagLogLevel, diag } from "@opentelemetry/api";
import { OTLPMetricExporter } from "@opentelemetry/exporter-metrics-otlp-http";
import { resourceFromAttributes } from "@opentelemetry/resources";
import { AggregationType, InstrumentType, MeterProvider, PeriodicExportingMetricReader } from "@opentelemetry/sdk-metrics";

const url = process.argv[2];
if (!url) {
  console.error("usage: node main.mjs http://127.0.0.1:7400");
  process.exit(1);
}

// Without this, the SDK says nothing when it can't send.
diag.setLogger(new DiagConsoleLogger(), DiagLogLevel.WARN);

const exporter = new OTLPMetricExporter({ url: `${url}/v1/metrics` });
const provider = new MeterProvider({
  // These become the labels job and instance.
  resource: resourceFromAttributes({ "service.name": "javascript-shop", "service.instance.id": hostname() }),
  readers: [new PeriodicExportingMetricReader({ exporter, exportIntervalMillis: 15_000 })],
  // One series for a histogram, and no buckets to choose.
  views: [{ instrumentType: InstrumentType.HISTOGRAM, aggregation: { type: AggregationType.EXPONENTIAL_HISTOGRAM } }],
});
const meter = provider.getMeter("shop");
const orders = meter.createCounter("orders", { description: "Orders that were placed." });
const duration = meter.createHistogram("checkout.duration", { unit: "s" });

for (const seconds of [0.25, 0.5, 1.25]) {
  orders.add(1, { "payment.method": "card" });
  duration.record(seconds);
}

// Sends what is left.
await provider.shutdown();
