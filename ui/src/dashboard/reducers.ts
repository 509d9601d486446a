// Grafana's calculations over the values of a field. Unless a name says otherwise, they skip null and NaN.

import type { Value } from './frame';
import { Unsupported } from './read';

type Values = readonly Value[];
type Reducer = (values: Values) => Value;

const isPresent = (value: Value) => value !== null && !Number.isNaN(value);
const notNull = (values: Values) => values.filter((value) => value !== null);
const numbersOf = (values: Values) =>
  values.filter((value): value is number => typeof value === 'number' && !Number.isNaN(value));

/** Wraps a calculation so that it returns null if there are no numbers. */
function numeric(calculate: (numbers: number[]) => number | null): Reducer {
  return (values) => {
    const numbers = numbersOf(values);
    return numbers.length === 0 ? null : calculate(numbers);
  };
}

const sum = (numbers: number[]) => numbers.reduce((total, value) => total + value, 0);
const mean = (numbers: number[]) => sum(numbers) / numbers.length;
const min = (numbers: number[]) => numbers.reduce((a, b) => Math.min(a, b));
const max = (numbers: number[]) => numbers.reduce((a, b) => Math.max(a, b));
const diff = (numbers: number[]) => (numbers.at(-1) ?? 0) - (numbers[0] ?? 0);
const steps = (numbers: number[]) => numbers.slice(1).map((value, at) => value - (numbers[at] ?? 0));
const sorted = (numbers: number[]) => Float64Array.from(numbers).sort();

function variance(numbers: number[]): number {
  const centre = mean(numbers);
  return mean(numbers.map((value) => (value - centre) ** 2));
}

function median(numbers: number[]): number {
  const all = sorted(numbers);
  const middle = (all.length - 1) / 2;
  return ((all[Math.floor(middle)] ?? 0) + (all[Math.ceil(middle)] ?? 0)) / 2;
}

/**
 * Returns the sum of the increases. As in Grafana, an increase that directly follows a decrease is left out.
 */
const delta = (numbers: number[]) =>
  sum(steps(numbers).filter((step, at, all) => step >= 0 && (all[at - 1] ?? 0) >= 0));

function lastNotNull(values: Values): Value {
  for (let at = values.length - 1; at >= 0; at--) {
    const value = values[at] ?? null;
    if (isPresent(value)) return value;
  }
  return null;
}

const changeCount: Reducer = (values) =>
  notNull(values).filter((value, at, all) => at > 0 && value !== all[at - 1]).length;

function allIsZero(values: Values): boolean {
  const present = values.filter(isPresent);
  return present.length > 0 && present.every((value) => value === 0);
}

const REDUCERS = new Map<string, [name: string, reducer: Reducer]>([
  ['lastNotNull', ['Last *', lastNotNull]],
  ['last', ['Last', (values) => values.at(-1) ?? null]],
  ['firstNotNull', ['First *', (values) => values.find(isPresent) ?? null]],
  ['first', ['First', (values) => values[0] ?? null]],
  ['min', ['Min', numeric(min)]],
  ['max', ['Max', numeric(max)]],
  ['mean', ['Mean', numeric(mean)]],
  ['median', ['Median', numeric(median)]],
  ['sum', ['Total', (values) => sum(numbersOf(values))]],
  ['count', ['Count', (values) => notNull(values).length]],
  ['countAll', ['Count all', (values) => values.length]],
  ['range', ['Range', numeric((numbers) => max(numbers) - min(numbers))]],
  ['delta', ['Delta', (values) => delta(numbersOf(values))]],
  ['step', ['Step', numeric((numbers) => (numbers.length > 1 ? min(steps(numbers)) : null))]],
  ['diff', ['Difference', numeric(diff)]],
  ['diffperc', ['Difference percent', numeric((numbers) => (diff(numbers) / (numbers[0] ?? 0)) * 100)]],
  ['logmin', ['Min (above zero)', (values) => numeric(min)(numbersOf(values).filter((value) => value > 0))]],
  ['allIsZero', ['All Zeros', allIsZero]],
  ['allIsNull', ['All Nulls', (values) => !values.some(isPresent)]],
  ['changeCount', ['Change Count', changeCount]],
  ['distinctCount', ['Distinct Count', (values) => new Set(notNull(values)).size]],
  ['variance', ['Variance', numeric(variance)]],
  ['stdDev', ['StdDev', numeric((numbers) => Math.sqrt(variance(numbers)))]],
  ['allValues', ['All values', (values) => notNull(values).join(', ')]],
  ['uniqueValues', ['All unique values', (values) => [...new Set(notNull(values))].join(', ')]],
]);

for (let percent = 1; percent < 100; percent++) {
  const ending = (Math.floor(percent / 10) !== 1 && ['th', 'st', 'nd', 'rd'][percent % 10]) || 'th';
  const nearest = (numbers: number[]) => sorted(numbers)[Math.round(((numbers.length - 1) * percent) / 100)];
  REDUCERS.set(`p${percent}`, [`${percent}${ending} %`, numeric((numbers) => nearest(numbers) ?? null)]);
}

const ALIASES = new Map([
  ['avg', 'mean'],
  ['total', 'sum'],
  ['current', 'lastNotNull'],
]);

const find = (id: string) => REDUCERS.get(ALIASES.get(id) ?? id);

export const isReducer = (id: string): boolean => find(id) !== undefined;

/** Applies a calculation to values. Throws `Unsupported` for an unknown id. */
export function reduce(id: string, values: readonly Value[]): Value {
  const found = find(id);
  if (!found) throw new Unsupported(`the calculation ${JSON.stringify(id)}`);
  return found[1](values);
}

/** The name that Grafana shows for a calculation, such as `Last *`. */
export const reducerName = (id: string): string => find(id)?.[0] ?? id;

/** Whether the result has the unit of the values. A count of byte values is not a number of bytes. */
export const keepsUnit = (id: string): boolean => !/^(count|diffperc|allIs)|Count$/.test(id);
