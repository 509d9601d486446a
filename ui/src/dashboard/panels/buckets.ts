// The cells of a heatmap, and the buckets of a histogram.

import { extent } from '../../extent';
import type { Cells as HeatCells } from '../../heatmap';
import type { Zone } from '../../zone';
import type { Json } from '../frame';
import { number, object, text } from '../read';
import { grouped } from '../transformations/columns';
import { clamp, cutNote, isFiniteNumber } from './options';
import { roundStep } from './scales';
import { repeatNote, type Series, stepOf } from './series';
import { format, trimmed } from './units';

export interface Cells extends HeatCells {
  note: string;
}

export const MAX_BUCKETS = 500;

/** Buckets of equal width. Bucket `n` starts at `offset + (first + n) * size`. */
export function bucketsOf([min, max]: [number, number], wanted: number, offset = 0) {
  const least = Math.max((max - min) / (MAX_BUCKETS - 2), Math.abs(max) * 1e-12);
  const size = wanted > 0 && wanted >= least ? wanted : roundStep(least || 1);
  // Adding 1e-9 keeps 0.3 out of the bucket that ends at 0.30000000000000004.
  const indexOf = (value: number) => Math.floor((value - offset) / size + 1e-9);
  const first = indexOf(min);
  return {
    size,
    count: min > max ? 0 : indexOf(max) - first + 1,
    placeOf: (value: number) => indexOf(value) - first,
    edge: (place: number) => Number((offset + (first + place) * size).toPrecision(14)),
  };
}

function boundText(options: Json, unit: string, zone: Zone) {
  const axis = object(options['yAxis']);
  return (bound: number) =>
    trimmed(format(bound, text(axis['unit']) || unit, number(axis['decimals']), zone));
}

/**
 * Makes a row of cells from each series. The name of a series may be its bucket's upper bound, its lower
 * bound or any other text.
 */
export function cellsOfRows(
  series: Series[],
  times: number[],
  options: Json,
  zone: Zone,
): Omit<Cells, 'stepMs'> {
  const bounded = series.map((each) => {
    const { name, field } = each.column;
    const isOnlyLe = Object.keys(field.labels ?? {}).join() === 'le';
    const bound = (isOnlyLe ? field.labels?.['le'] : undefined) ?? name;
    return { ...each, bound: bound === '' ? Number.NaN : Number(bound.replace(/Inf$/, 'Infinity')) };
  });
  const isNumeric = bounded.every(({ bound }) => !Number.isNaN(bound));
  if (isNumeric) bounded.sort((a, b) => a.bound - b.bound || 0);
  const written = boundText(options, '', zone);
  // If there are several histograms, their series for the same bucket share a row.
  const isBucket = ({ column }: Series) => isNumeric && column.field.labels?.['le'] !== undefined;
  const all = [...grouped(bounded, (each) => (isBucket(each) ? each.bound : each)).values()];
  const groups = all.slice(0, MAX_BUCKETS);
  const kept = groups.flatMap((group) => group.slice(0, 1));
  const names = kept.map(({ bound, column }) => (isNumeric ? written(bound) : column.name));
  const chosen = text(object(options['rowsFrame'])['layout']) || 'auto';
  const layout =
    chosen !== 'auto' ? chosen : series[0]?.column.field.labels?.['le'] !== undefined ? 'le' : '';
  const nameOf = (name: string, row: number) => {
    if (layout === 'le' && isNumeric) return row > 0 ? `${names[row - 1]} to ${name}` : `up to ${name}`;
    if (layout === 'ge' && isNumeric)
      return row + 1 < names.length ? `${name} to ${names[row + 1]}` : `from ${name}`;
    return name;
  };
  const edge = !isNumeric ? 0.5 : layout === 'le' ? 1 : layout === 'ge' ? 0 : 0.5;
  return {
    times,
    rows: groups.map((group, row) => ({
      name: nameOf(names[row] ?? '', row),
      cells: times.map((_, at) => {
        const counts = group.map(({ values }) => values[at]).filter(isFiniteNumber);
        return counts.length > 0 ? counts.reduce((sum, count) => sum + count) : null;
      }),
    })),
    labels: names.map((label, row) => ({ at: row + edge, label })),
    note:
      cutNote(kept.length, all.length, 'rows') ||
      repeatNote(series) ||
      (all.length < series.length ? 'Buckets with the same bound are added up.' : ''),
  };
}

/** Counts the samples of all series by time and value. */
export function countedCells(
  series: Series[],
  times: number[],
  options: Json,
  zone: Zone,
  durationMs: (text: string) => number | undefined,
): Cells {
  const { xBuckets, yBuckets } = object(options['calculation']);
  const [x, y] = [object(xBuckets), object(yBuckets)];
  const scale = object(y['scale']);
  const base = scale['type'] === 'log' ? Math.max(2, number(scale['log']) ?? 2) : undefined;
  const placed = series.map(({ values }) =>
    values.map((value) => (base && isFiniteNumber(value) ? Math.log(value) / Math.log(base) : value)),
  );
  const range = extent(placed);
  const given = number(y['value']) ?? 0;
  const even =
    y['mode'] !== 'count' && given > 0 ? given : roundStep((range[1] - range[0]) / (given || 12) || 1);
  const rows = bucketsOf(range, base ? 1 / clamp(given, 1, 16) : even);
  const during = extent([times]);
  const sizeMs = x['mode'] === 'count' ? undefined : (durationMs(text(x['value'])) ?? number(x['value']));
  const count = (x['mode'] === 'count' && number(x['value'])) || 30;
  const step = stepOf(times, 60e3);
  // A column holds a whole number of steps. Otherwise some columns would count more samples than others.
  const columns = bucketsOf(during, sizeMs ?? step * Math.ceil((during[1] - during[0]) / count / step || 1));
  const counts = Array.from({ length: rows.count }, () => new Array<number>(columns.count).fill(0));
  for (const values of placed) {
    values.forEach((value, at) => {
      const row = isFiniteNumber(value) ? counts[rows.placeOf(value)] : undefined;
      const column = columns.placeOf(times[at] ?? 0);
      if (row) row[column] = (row[column] ?? 0) + 1;
    });
  }
  const written = boundText(options, series[0]?.column.unit ?? '', zone);
  const edge = (row: number) => written(base ? base ** rows.edge(row) : rows.edge(row));
  return {
    times: Array.from({ length: columns.count }, (_, at) => columns.edge(at + 1)),
    stepMs: columns.size,
    rows: counts.map((cells, row) => ({ name: `${edge(row)} to ${edge(row + 1)}`, cells })),
    labels: Array.from({ length: rows.count + 1 }, (_, at) => ({ at, label: edge(at) })),
    note: repeatNote(series),
  };
}
