// The fields of a line: its labels, its structured metadata, and what LogQL's parsers would find in its text.

import { traceIdOf } from '../traces/ids';
import type { Line } from './lines';
import { isJson, JSON_TOKEN } from './text';

/** `json` and `logfmt` are the stages that a query needs before it can filter by the field. */
export type Source = 'label' | 'metadata' | 'parsed' | 'json' | 'logfmt';

export interface Field {
  name: string;
  value: string;
  source: Source;
}

/** The maximum number of fields that are read from the text of a line. */
const MAX_FIELDS = 1_000;
/** The maximum depth of nesting, which is the same as in LogQL's `json`. */
const MAX_DEPTH = 64;

/** The name that a parser gives to a key. */
function nameOf(keys: string[]): string {
  const name = keys.map((key) => key.trim().replace(/\W/gu, '_')).join('_');
  return /^\d/.test(name) ? `_${name}` : name;
}

function unquoted(text: string): string {
  try {
    return JSON.parse(text);
  } catch {
    return text.slice(1, -1);
  }
}

/**
 * Yields the fields of a JSON text. It reads tokens instead of using `JSON.parse`, so that numbers keep all
 * their digits. As in LogQL, arrays and `null` give no field.
 */
function* jsonPairs(text: string): Generator<[string, string]> {
  const keys: string[] = [];
  let [arrays, before] = [0, ''];
  for (const [token] of text.matchAll(JSON_TOKEN)) {
    if (token === '[') arrays++;
    else if (token === ']') arrays--;
    else if (arrays > 0) continue;
    else if (token === '{') keys.push('');
    else if (token === '}') keys.pop();
    else if (before === '{' || before === ',') keys[keys.length - 1] = unquoted(token);
    else if (before === ':' && token !== 'null' && !/^[{[]/.test(token) && keys.length <= MAX_DEPTH)
      yield [nameOf(keys.filter(Boolean)), token.startsWith('"') ? unquoted(token) : token];
    before = token;
  }
}

function* logfmtPairs(text: string): Generator<[string, string]> {
  const words = /([^\0- ="]+)=("[^"\\]*(?:\\.[^"\\]*)*"|[^\0- ="]+)(?![^\0- ])|[^\0- ]+/g;
  for (const [, key, value] of text.matchAll(words))
    if (key && value) yield [nameOf([key]), value.startsWith('"') ? unquoted(value) : value];
}

export function fieldsOf({ text, labels, metadata, parsed }: Line): Field[] {
  const fields = new Map<string, Field>();
  const given = { label: labels, metadata, parsed };
  for (const source of ['label', 'metadata', 'parsed'] as const)
    for (const [name, value] of Object.entries(given[source])) fields.set(name, { name, value, source });
  const source = isJson(text) ? 'json' : 'logfmt';
  let left = MAX_FIELDS;
  for (const [key, value] of source === 'json' ? jsonPairs(text) : logfmtPairs(text)) {
    const name = Object.hasOwn(labels, key) ? `${key}_extracted` : key;
    if (name && value && !fields.has(name)) fields.set(name, { name, value, source });
    if (--left === 0) break;
  }
  return [...fields.values()];
}

const TRACEPARENT = /\b[0-9a-f]{2}-([0-9a-f]{32})-([0-9a-f]{16})-[0-9a-f]{2}\b/i;
/** Also finds ids in texts that are neither JSON nor logfmt, such as `[trace_id: 4bf9…]`. */
const NAMED_ID = /trace[-_. ]?id\W{1,4}([0-9a-f]{32}|[0-9a-f]{16})\b/i;

/** The trace, and perhaps the span, in which a line was written. */
export function traceOf(line: Line, fields = fieldsOf(line)): { trace: string; span?: string } | undefined {
  const id = (names: RegExp, form: RegExp) =>
    fields.find(({ name, value }) => names.test(name) && form.test(value) && /[^0]/.test(value))?.value;
  const named = id(/trace_?id$/i, /^([0-9a-f]{16}|[0-9a-f]{30,32})$/i);
  const header = TRACEPARENT.exec(id(/traceparent$/i, TRACEPARENT) ?? line.text);
  const trace = traceIdOf(named ?? header?.[1] ?? NAMED_ID.exec(line.text)?.[1] ?? '');
  if (!trace || !/[^0]/.test(trace)) return undefined;
  const span = id(/(?<!parent_?)span_?id$/i, /^[0-9a-f]{16}$/i) ?? (named ? undefined : header?.[2]);
  return span ? { trace, span: span.toLowerCase() } : { trace };
}
