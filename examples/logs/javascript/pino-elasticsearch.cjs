// Logs each line of the standard input with pino, by Elasticsearch's _bulk.
// pino-elasticsearch gives up after four attempts. Give it a proxy that tries the next node, such as ../nginx.conf.

const readline = require("node:readline");
const { pino } = require("pino");
// Its declarations name a default export, but the module itself is the function.
const pinoElasticsearch = /** @type {typeof import("pino-elasticsearch").default} */ (
  /** @type {unknown} */ (require("pino-elasticsearch"))
);

const QUORATE_URL = process.env.QUORATE_URL ?? "http://127.0.0.1:7400";

const stream = pinoElasticsearch({ node: `${QUORATE_URL}/elasticsearch`, index: "shop", flushInterval: 1000 });
// These events are the only sign of dropped lines.
stream.on("error", (error) => console.error("Lines were dropped:", error));
stream.on("insertError", (error) => console.error("A line was refused:", error));
// By default, a level is a number. A word is easier to read in a line's metadata.
const logger = pino({ formatters: { level: (level) => ({ level }) } }, stream);

readline
  .createInterface({ input: process.stdin })
  .on("line", (line) => logger.info(line))
  .on("close", () => stream.end());
