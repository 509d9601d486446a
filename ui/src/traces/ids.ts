// Trace ids, as people paste them and as APIs write them.

/** A trace id with 32 digits. Tempo's API leaves out leading zeros, and older tracers use 16 digits. */
export function traceIdOf(text: string): string | undefined {
  return /^[0-9a-f]{1,32}$/i.test(text) ? text.toLowerCase().padStart(32, '0') : undefined;
}

/**
 * Returns the trace id in a search field, which may also hold a W3C `traceparent` header. A TraceQL query
 * can't be mistaken for an id, because it always has braces.
 */
export function pastedTraceId(text: string): string | undefined {
  const trimmed = text.trim();
  const header = /^(?:traceparent:\s*)?[0-9a-f]{2}-([0-9a-f]{32})-[0-9a-f]{16}-[0-9a-f]{2}$/i.exec(trimmed);
  return traceIdOf(header?.[1] ?? trimmed);
}
