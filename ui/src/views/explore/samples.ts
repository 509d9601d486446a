// The samples of a response as the node wrote them, for tables and for CSV files (RFC 4180).

import { record, textField } from '../../csv';
import type { Grid, NativeHistogram } from '../../matrix';
import type { Series } from '../../openapi';
import { fullName } from '../../series';

export interface Sample {
  ms: number;
  value: string | NativeHistogram;
}

/** A series may change between floats and native histograms. */
export function samplesOf({ values = [], histograms = [] }: Series): Sample[] {
  const all = [...values, ...histograms].map(([time, value]) => ({ ms: Math.round(time * 1e3), value }));
  return values.length > 0 && histograms.length > 0 ? all.sort((a, b) => a.ms - b.ms) : all;
}

/**
 * Returns the ranges of the buckets, with their counts. In the API, the first number of a bucket says which
 * of its bounds are inclusive.
 */
export const bucketsOf = ({ buckets = [] }: NativeHistogram) =>
  buckets.map(([ends, lower, upper, count]) => ({
    range: `${ends === 1 || ends === 3 ? '[' : '('}${lower},${upper}${ends === 0 || ends === 3 ? ']' : ')'}`,
    count,
  }));

export function valueText(value: Sample['value']): string {
  if (typeof value === 'string') return value;
  const buckets = bucketsOf(value).map(({ range, count }) => `, ${range}:${count}`);
  return `{count:${value.count}, sum:${value.sum}${buckets.join('')}}`;
}

const valueField = (value: Sample['value']) =>
  typeof value === 'string' ? value : textField(valueText(value));
const timeField = (ms: number) => new Date(ms).toISOString();

/** The records of a range query: a column for each series, and a record for each step. */
export function stepsCsv(all: Series[], { start, step, count }: Grid): string[] {
  const records = Array.from({ length: count }, (_, at) => {
    const fields: string[] = new Array(all.length + 1).fill('');
    fields[0] = timeField((start + at * step) * 1e3);
    return fields;
  });
  for (const [column, series] of all.entries()) {
    for (const { ms, value } of samplesOf(series)) {
      const fields = records[Math.round((ms / 1e3 - start) / step)];
      if (fields) fields[column + 1] = valueField(value);
    }
  }
  return [['time', ...all.map(({ metric }) => textField(fullName(metric)))], ...records].map(record);
}

/** A record for each raw sample, because the series have no timestamps in common. */
export function samplesCsv(all: Series[]): string[] {
  const records = all.flatMap((series) => {
    const name = textField(fullName(series.metric));
    return samplesOf(series).map(({ ms, value }) => record([name, timeField(ms), valueField(value)]));
  });
  return [record(['series', 'time', 'value']), ...records];
}
