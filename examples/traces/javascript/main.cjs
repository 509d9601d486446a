// A stock service. tracing.cjs traces its requests, and ../README.md shows how to run it.

const http = require("node:http");
const { SpanStatusCode, trace } = require("@opentelemetry/api");

const PORT = Number(process.env.PORT ?? 8082);
const STOCK = new Map([
  ["tea", 12],
  ["coffee", 0],
]);

const tracer = trace.getTracer("stock");

/**
 * Returns how many of an item are in stock, or `undefined` if there is no record of it.
 * @param {string} item
 * @returns {number | undefined}
 */
function countStock(item) {
  // A span of your own becomes a child of the request's span.
  const span = tracer.startSpan("count stock", { attributes: { "stock.item": item } });
  const count = STOCK.get(item);
  if (count === undefined) {
    span.setStatus({ code: SpanStatusCode.ERROR, message: `there is no record of ${item}` });
  }
  span.end();
  return count;
}

const server = http.createServer((request, response) => {
  const item = request.url?.match(/^\/stock\/([^/?]+)$/)?.[1];
  const count = item === undefined ? undefined : countStock(item);
  response.writeHead(count === undefined ? 404 : 200, { "content-type": "application/json" });
  response.end(JSON.stringify(count === undefined ? { error: "not found" } : { count }));
});
server.listen(PORT, "127.0.0.1", () => console.log(`Listening on http://127.0.0.1:${PORT}`));
