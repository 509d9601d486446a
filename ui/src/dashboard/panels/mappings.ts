// Value mappings, which give a value a text or a colour.

import type { Json, Value } from '../frame';
import { patternOf } from '../patterns';
import { isObject, number, object, objects, text } from '../read';

/** Returns an object with `text` and `color`, if the mapping applies. */
type Mapping = (value: Value) => Json | undefined;

const SPECIAL = new Map<unknown, (value: Value) => boolean>([
  ['null', (value) => value === null],
  ['nan', (value) => Number.isNaN(value)],
  ['null+nan', (value) => value === null || Number.isNaN(value)],
  ['true', (value) => value === true || value === 'true'],
  ['false', (value) => value === false || value === 'false'],
  ['empty', (value) => value === ''],
]);

/** Before Grafana 8, type 1 mapped one value and type 2 a range. */
function upgraded(old: Json): Json {
  if (isObject(old['options'])) return old;
  const result = { text: old['text'] };
  const isRange = old['type'] === 2;
  if ((isRange ? [old['from'], old['to']] : [old['value']]).includes('null')) {
    return { type: 'special', options: { match: 'null', result } };
  }
  if (!isRange)
    return { type: 'value', options: { [text(old['value'], String(number(old['value'])))]: result } };
  // Ignore the empty rows that Grafana's old editor left behind.
  if (number(old['from']) === undefined && number(old['to']) === undefined) return {};
  return { type: 'range', options: { from: old['from'], to: old['to'], result } };
}

function compiled(mapping: Json): Mapping {
  const options = object(mapping['options']);
  const result = object(options['result']);
  switch (mapping['type']) {
    case 'range': {
      const [from, to] = [number(options['from']), number(options['to'])];
      return (value) => {
        const size = Number.parseFloat(String(value));
        return size >= (from ?? -Infinity) && size <= (to ?? Infinity) ? result : undefined;
      };
    }
    case 'regex': {
      const pattern = patternOf(text(options['pattern']));
      const replacement = result['text'];
      return (value) =>
        typeof value === 'string' && pattern.test(value)
          ? {
              ...result,
              text: typeof replacement === 'string' ? pattern.replace(value, replacement) : undefined,
            }
          : undefined;
    }
    case 'special':
      return (value) => (SPECIAL.get(options['match'])?.(value) ? result : undefined);
    default:
      return (value) =>
        value !== null && Object.hasOwn(options, String(value)) ? object(options[String(value)]) : undefined;
  }
}

/** The first mapping that applies wins. */
export function mappingOf(mappings: unknown): Mapping {
  const all = objects(mappings).map(upgraded).map(compiled);
  return (value) => {
    for (const mapping of all) {
      const result = mapping(value);
      if (result) return result;
    }
    return undefined;
  };
}
