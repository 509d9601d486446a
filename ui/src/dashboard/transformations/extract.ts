// The transformation `extractFields`, which makes fields of the parts of a text.

import type { Field, Frame, Json, Value } from '../frame';
import { patternOf } from '../patterns';
import { objects, text, Unsupported } from '../read';
import { checkSize, fieldNamed, fieldOf, lengthOf } from './columns';

/** The maximum number of fields that are extracted from one line. */
export const MAX_EXTRACTED = 1_000;

type Parser = (source: string) => unknown;

function json(source: string): unknown {
  try {
    return JSON.parse(source);
  } catch {
    return undefined;
  }
}

const QUOTED = String.raw`"(?:[^"\\]|\\.)*"?|'(?:[^'\\]|\\.)*'?`;
/** Matches a word, and the value after it if the word is a key. */
const PAIR = new RegExp(String.raw`(${QUOTED}|[^\s,;&{}=:"']+)(?:(?:=|:\s*)(${QUOTED}|[^\s,;&{}]*))?`, 'g');

const unquoted = (word: string) =>
  word.replace(/^(["'])(.*?)\1?$/s, (_, __, inner) => inner.replace(/\\(.)/g, '$1'));

/** Reads `a=b, c: "d e"`. */
function pairs(source: string): Json {
  const found = [...source.matchAll(PAIR)].filter(([, , value]) => value !== undefined);
  return Object.fromEntries(found.map(([, key = '', value = '']) => [unquoted(key), unquoted(value)]));
}

const PARSERS = new Map<string, (options: Json) => Parser>([
  ['auto', () => (source) => json(source) ?? pairs(source)],
  ['json', () => json],
  ['kvp', () => pairs],
  [
    'delimiter',
    ({ delimiter }) =>
      (source) =>
        Object.fromEntries(source.split(text(delimiter) || ',').map((part) => [part.trim(), 1])),
  ],
  [
    'regexp',
    ({ regExp }) => {
      const pattern = patternOf(text(regExp).startsWith('/') ? text(regExp) : '/(?<NewField>.*)/');
      return (source) => pattern.exec(source)?.groups;
    },
  ],
]);

export const FIELD_FORMATS = [...PARSERS.keys()];

const memberOf = (parent: unknown, key: string): unknown =>
  typeof parent === 'object' && parent !== null && Object.hasOwn(parent, key)
    ? (parent as Json)[key]
    : undefined;

/** The value at a path such as `a.b[0]["c.d"]`. A key may also be the whole path. */
function valueAtPath(root: unknown, path: string): unknown {
  const keys = Array.from(path.matchAll(/\[(["'])(.*?)\1\]|[^.[\]]+/g), ([key, , quoted]) => quoted ?? key);
  return memberOf(root, path) ?? keys.reduce(memberOf, root);
}

const isNested = (value: unknown) => typeof value === 'object' && value !== null;

function columnOf(name: string, given: unknown[]): Field {
  const values = given.map((value) => (isNested(value) ? JSON.stringify(value) : (value as Value)));
  return isNested(given.find((value) => value !== null))
    ? { name, type: 'other', values }
    : fieldOf(name, values);
}

export function extractFields(frames: Frame[], options: Json): Frame[] {
  const format = text(options['format']) || 'auto';
  const parser = PARSERS.get(format)?.(options);
  if (!parser) throw new Unsupported(`the field format "${format}"`);
  const paths = format === 'json' ? objects(options['jsonPaths']).filter(({ path }) => text(path)) : [];
  const entriesOf = (parsed: object): [string, unknown][] =>
    paths.length === 0
      ? Object.entries(parsed)
      : paths.map(({ path, alias }) => [
          text(alias) || text(path),
          valueAtPath(parsed, text(path)) ?? 'Not Found',
        ]);
  return frames.map((frame) => {
    const source = fieldNamed(text(options['source']), frame, frames);
    if (!source) return frame;
    // In Grafana, the labels of log lines are an object, so they are parsed as JSON regardless of the format.
    const parse = source.type === 'other' ? json : parser;
    const columns = new Map<string, unknown[]>();
    for (const [row, value] of source.values.entries()) {
      if (typeof value !== 'string') continue;
      const parsed = parse(value);
      for (const [name, part] of entriesOf(isNested(parsed) ? parsed : {})) {
        if (!columns.has(name)) {
          if (columns.size === MAX_EXTRACTED)
            throw new Error(`extractFields finds over ${MAX_EXTRACTED} fields; choose some by their paths`);
          checkSize(lengthOf(frame), columns.size + 1);
          columns.set(name, new Array(lengthOf(frame)).fill(null));
        }
        (columns.get(name) as unknown[])[row] = part ?? null;
      }
    }
    const time = fieldNamed('Time', frame, frames) ?? fieldNamed('time', frame, frames);
    const kept = options['replace'] ? (time && options['keepTime'] ? [time] : []) : frame.fields;
    return {
      ...frame,
      fields: [...kept, ...Array.from(columns, ([name, values]) => columnOf(name, values))],
    };
  });
}
