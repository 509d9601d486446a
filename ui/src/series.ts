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

/** Shortens a long text by cutting out its middle, which is usually the least informative part. */
export function shortened(text: string, max: number): string {
  if (text.length <= max) return text;
  const half = Math.floor((max - 1) / 2);
  return `${text.slice(0, half)}…${text.slice(-half)}`;
}

/** Shortens a name so that its character at `at` is kept, with as much before it as fits. */
function keeping(name: string, at: number, max: number): string {
  if (name.length <= max) return name;
  // A few characters after `at` are kept too, because they usually complete a number or a word.
  const end = Math.min(name.length, Math.max(max - 1, at + Math.ceil(max / 4)));
  const tail = end < name.length ? '…' : '';
  if (end < max) return name.slice(0, end) + tail;
  const head = name.slice(0, max >= 7 ? Math.max(2, Math.floor(max / 4)) : 0);
  return `${head}…${name.slice(end - (max - head.length - 1 - tail.length), end)}${tail}`;
}

/** Shortens each name to its own maximum length. Names that differ stay different. */
export function shortenedApart(names: string[], maxOf: (name: string) => number): string[] {
  const short = new Map([...new Set(names)].map((name) => [name, shortened(name, maxOf(name))]));
  const clashing = () => {
    const counts = new Map<string, number>();
    for (const text of short.values()) counts.set(text, (counts.get(text) ?? 0) + 1);
    return [...short].flatMap(([name, text]) => (counts.get(text) === 1 ? [] : [name])).sort();
  };
  // Shorten clashing names again, keeping the first character that distinguishes each from the others. The
  // names are sorted, so it is enough to compare each with its two neighbours.
  clashing().forEach((name, place, all) => {
    const shared = (other = '') =>
      [...name.split(''), ''].findIndex((character, at) => character !== other[at]);
    short.set(name, keeping(name, Math.max(shared(all[place - 1]), shared(all[place + 1])), maxOf(name)));
  });
  clashing().forEach((name, place) => {
    const number = `#${place + 1} `;
    short.set(name, number + shortened(name, Math.max(3, maxOf(name) - number.length)));
  });
  return names.map((name) => short.get(name) ?? name);
}
