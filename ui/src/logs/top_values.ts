// The fields of some lines, with how often each value occurs.

import { fieldsOf, type Source } from './fields';
import type { Line } from './lines';

/**
 * Fields are counted in the first lines only. These constants limit the number of those lines, and their
 * total length in characters.
 */
export const MAX_SAMPLED_LINES = 1_000;
const MAX_SAMPLED_LENGTH = 1 << 20;

export interface FieldValues {
  name: string;
  source: Source;
  /** The number of lines that have the field. */
  lines: number;
  /** Each value with its number of lines, the most frequent value first. */
  values: [value: string, lines: number][];
}

export interface Sample {
  lines: number;
  /**
   * The fields, sorted by name. A name is listed once for each of its sources, because each source needs a
   * different filter.
   */
  fields: FieldValues[];
}

export function sampleOf(all: Line[]): Sample {
  const found = new Map<string, { name: string; source: Source; counts: Map<string, number> }>();
  let [lines, length] = [0, 0];
  for (const line of all) {
    if (lines === MAX_SAMPLED_LINES || length > MAX_SAMPLED_LENGTH) break;
    lines++;
    length += line.text.length;
    for (const { name, value, source } of fieldsOf(line)) {
      const key = `${source} ${name}`;
      const field = found.get(key) ?? { name, source, counts: new Map() };
      field.counts.set(value, (field.counts.get(value) ?? 0) + 1);
      found.set(key, field);
    }
  }
  const fields = [...found.values()].map(({ name, source, counts }) => {
    const values = [...counts].sort((a, b) => b[1] - a[1]);
    return { name, source, values, lines: values.reduce((sum, [, count]) => sum + count, 0) };
  });
  return { lines, fields: fields.sort((a, b) => (a.name < b.name ? -1 : Number(a.name > b.name))) };
}
