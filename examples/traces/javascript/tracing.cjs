// Makes a span of each HTTP request that the process serves or sends, and exports by OTLP/HTTP, as the OTEL_* variables say.
// It has to be loaded before `node:http` is: node --require ./tracing.cjs main.cjs

const { diag, DiagConsoleLogger, DiagLogLevel } = require("@opentelemetry/api");
const { OTLPTraceExporter } = require("@opentelemetry/exporter-trace-otlp-http");
const { HttpInstrumentation } = require("@opentelemetry/instrumentation-http");
const { defaultResource, detectResources, envDetector } = require("@opentelemetry/resources");
const { BatchSpanProcessor, NodeTracerProvider } = require("@opentelemetry/sdk-trace-node");

// Without a logger, the SDK drops spans silently when an export fails.
diag.setLogger(new DiagConsoleLogger(), DiagLogLevel.WARN);

const provider = new NodeTracerProvider({
  resource: defaultResource().merge(detectResources({ detectors: [envDetector] })),
  spanProcessors: [new BatchSpanProcessor(new OTLPTraceExporter())],
});
provider.register();
new HttpInstrumentation().setTracerProvider(provider);

// The last spans are still in the processor's queue when the process is told to stop.
for (const signal of ["SIGINT", "SIGTERM"]) {
  process.once(signal, async () => {
    await provider.shutdown().catch((error) => console.error(`The last spans were not exported: ${error}`));
    process.exit();
  });
}
