// A native histogram has no form in text, so it is sent by remote write.

import assert from 'node:assert/strict';

const varint = (value) => (value < 128 ? [value] : [(value % 128) + 128, ...varint(Math.floor(value / 128))]);
const number = (field, value) => [field * 8, ...varint(value)];
const bytes = (field, content) => [field * 8 + 2, ...varint(content.length), ...content];

/** `native_seconds`: six observations, of which one is up to 1, two are up to 2, and three up to 4. */
export async function writeNativeHistogram(url, atMs) {
  const name = [...bytes(1, Buffer.from('__name__')), ...bytes(2, Buffer.from('native_seconds'))];
  // The fields are the count, one span of three buckets, the buckets' differences in zigzag encoding, and the
  // time.
  const histogram = [
    ...number(1, 6),
    ...bytes(11, number(2, 3)),
    ...bytes(12, [2, 2, 2]),
    ...number(15, atMs),
  ];
  const request = bytes(1, [...bytes(1, name), ...bytes(4, histogram)]);
  // The body is in Snappy's format, as a single uncompressed literal.
  const body = Buffer.from([...varint(request.length), 60 << 2, request.length - 1, ...request]);
  const headers = { 'content-encoding': 'snappy', 'content-type': 'application/x-protobuf' };
  const answer = await fetch(`${url}/api/v1/write`, { method: 'POST', headers, body });
  assert.ok(answer.ok, await answer.text());
}
