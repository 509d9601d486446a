// Logs each line of the standard input with pino, by Loki's push.
// pino-loki sends no request twice. Give it a proxy that tries the next node, such as ../nginx.conf.

const readline = require("node:readline");
const { pino, transport } = require("pino");

const QUORATE_URL = process.env.QUORATE_URL ?? "http://127.0.0.1:7400";

const logger = pino(
  transport({
    target: "pino-loki",
    options: { host: QUORATE_URL, labels: { service_name: "shop" }, batching: { interval: 1 } },
  }),
);

readline.createInterface({ input: process.stdin }).on("line", (line) => logger.info(line));
