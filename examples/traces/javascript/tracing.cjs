// Makes a span of each HTTP request that the process serves or sends, and exports by OTLP/HTTP, as the OTEL_* variables say.
// It has to be loaded before `node:http` is: node --require ./tracing.cjs main.cjs

const { diag, DiagConsoleLogger, DiagLogLevel } = require("@opentelemetry/api");
const { OTLPTraceExporter } = require("@opentelemetry/exporter-trace-otlp-http");
const { HttpInstrumentation } = require("@opentelemetry/instrumentation-http");
const { envDetector, serviceNameEnvDetector } = require("@opentelemetry/resources");
const { NodeSDK } = require("@opentelemetry/sdk-node");

// Without a logger, the SDK drops spans silently when an export fails.
diag.setLogger(new DiagConsoleLogger(), DiagLogLevel.WARN);

const sdk = new NodeSDK({
  resourceDetectors: [envDetector, serviceNameEnvDetector],
  traceExporter: new OTLPTraceExporter(),
  instrumentations: [new HttpInstrumentation()],
  // Without these empty lists, the SDK would also export metrics and logs.
  metricReaders: [],
  logRecordProcessors: [],
});
sdk.start();

// The last spans are still in the processor's queue when the process is told to stop.
for (const signal of ["SIGINT", "SIGTERM"]) {
  process.once(signal, async () => {
    await sdk.shutdown().catch((error) => console.error(`The last spans were not exported: ${error}`));
    process.exit();
  });
}
