// Logs each line of the standard input with winston, by Loki's push.

const readline = require("node:readline");
const winston = require("winston");
const LokiTransport = require("winston-loki");

const QUORATE_URL = process.env.QUORATE_URL ?? "http://127.0.0.1:7400";

const loki = new LokiTransport({
  host: QUORATE_URL,
  labels: { service_name: "shop" },
  // By default, the fields of a line are also appended to its text.
  format: winston.format.printf(({ message }) => String(message)),
  // Only its JSON has structured metadata.
  json: true,
  interval: 1,
  timeout: 60_000,
  onConnectionError: (error) => console.error("The lines will be sent again:", error),
});
// After a failure it would pause for a minute. No option sets that.
Reflect.get(loki, "batcher").circuitBreakerInterval = 2000;
const logger = winston.createLogger({ transports: [loki] });

readline
  .createInterface({ input: process.stdin })
  .on("line", (line) => logger.info(line))
  .on("close", () => logger.close());
