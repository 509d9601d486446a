// Names of series for legends and tables.

import type { Labels } from './api';

/** The labels in which series differ. The metric's name comes first. */
export function differing(all: Labels[]): string[] {
  const values = new Map<string, string | undefined>();
  const found = new Set<string>();
  const first = all[0] ?? {};
  for (const [name, value] of Object.entries(first)) values.set(name, value);
  for (const labels of all) {
    for (const [name, value] of Object.entries(labels)) if (values.get(name) !== value) found.add(name);
    for (const name of values.keys()) if (labels[name] === undefined) found.add(name);
  }
  return [...found].sort((a, b) => Number(b === '__name__') - Number(a === '__name__') || (a < b ? -1 : 1));
}

/** A short name: the value of the only label that differs, or `a=1 b=2`. */
export function shortName(labels: Labels, by: string[]): string {
  const [only] = by;
  if (only === undefined)
    return labels['__name__'] ?? (fullName(labels) === '{}' ? 'value' : fullName(labels));
  if (by.length === 1) return labels[only] ?? `no ${only}`;
  const name = labels['__name__'] && by.includes('__name__') ? [labels['__name__']] : [];
  const rest = by.filter((label) => label !== '__name__' && labels[label] !== undefined);
  return [...name, ...rest.map((label) => `${label}=${labels[label]}`)].join(' ') || 'other';
}

/** The series in PromQL notation. */
export function fullName(labels: Labels): string {
  const { __name__: metric = '', ...rest } = labels;
  const pairs = Object.entries(rest).map(([name, value]) => `${name}=${JSON.stringify(value)}`);
  return pairs.length > 0 || !metric ? `${metric}{${pairs.join(', ')}}` : metric;
}

/** Shortens a long text in the middle, which usually says least. */
export function shortened(text: string, max: number): string {
  if (text.length <= max) return text;
  const half = Math.floor((max - 1) / 2);
  return `${text.slice(0, half)}…${text.slice(-half)}`;
}
