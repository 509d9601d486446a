// The matchers that choose the fields of an override.

import type { Field, Frame, Json, Value } from '../frame';
import { patternOf } from '../patterns';
import { number, object, text } from '../read';
import { reduce } from '../reducers';
import { hasRawName } from '../transformations/columns';
import { refuse, strings } from './options';

/** `name` is the field's display name after the overrides before this one. */
type Matcher = (field: Field, frame: Frame, name: string) => boolean;

const COMPARISONS = new Map<string, (a: number, b: number) => boolean>([
  ['gt', (a, b) => a > b],
  ['gte', (a, b) => a >= b],
  ['lt', (a, b) => a < b],
  ['lte', (a, b) => a <= b],
  ['eq', (a, b) => a === b],
  ['neq', (a, b) => a !== b],
]);

function byValue(options: Json): Matcher {
  const reducer = text(options['reducer']) || 'lastNotNull';
  const op = text(options['op']) || 'eq';
  const compare = COMPARISONS.get(op) ?? refuse('comparison', op);
  const passes = (value: Value) =>
    reducer.startsWith('allIs')
      ? value === true
      : (value !== null || op === 'neq') &&
        compare(Number(value ?? Number.NaN), number(options['value']) ?? Number.NaN);
  // This call throws for an unknown calculation, so that it is refused even if there is no field.
  reduce(reducer, []);
  return (field) => passes(reduce(reducer, field.values));
}

function byNames(names: string[]): Matcher {
  const known = new Set(names);
  return (field, _, name) => known.has(name) || hasRawName(field, known);
}

function byRegexp(source: string): Matcher {
  const pattern = source ? patternOf(source) : undefined;
  return (_field, _frame, name) => pattern?.test(name) ?? false;
}

function byTypes(types: string[]): Matcher {
  return (field) => types.includes(field.type);
}

/** Returns the function that tests fields against a matcher. Throws `Unsupported`. */
export function matcherOf(matcher: Json, interpolate: (text: string) => string): Matcher {
  const id = text(matcher['id']);
  const word = interpolate(text(matcher['options']));
  const options = object(matcher['options']);
  const named = byNames(strings(options['names']));
  switch (id) {
    case '':
      return () => false;
    case 'byName':
      return byNames([word]);
    case 'byNames':
      return (...field) => named(...field) !== (options['mode'] === 'exclude');
    case 'byRegexp':
      return byRegexp(word);
    case 'byRegexpOrNames': {
      const matches = byRegexp(text(options['pattern']));
      return (...field) => named(...field) || matches(...field);
    }
    case 'byFrameRefID':
      return (_, frame) => frame.refId === word;
    case 'byType':
      return byTypes([word]);
    case 'byTypes':
      return byTypes(strings(matcher['options']));
    case 'numeric':
      return byTypes(['number']);
    case 'time':
      return byTypes(['time']);
    case 'byValue':
      return byValue(options);
    default:
      return refuse('override matcher', id);
  }
}
