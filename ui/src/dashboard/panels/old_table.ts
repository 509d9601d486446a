// The `transform` of the old table panel, which makes one table of all results.

import { type Field, type Frame, type Json, nameOf, type Value } from '../frame';
import { objects, text } from '../read';
import { isReducer, reduce } from '../reducers';
import { merge } from '../transformations/joins';
import { timesOf } from './fields';

type Row = Map<string, Value>;

/** Builds a table. Rows that have the same values in the columns `keys` are merged. */
function table(columns: Map<string, Field['type']>, rows: Row[], keys?: string[]): Frame[] {
  const merged = new Map<unknown, Row>();
  for (const row of rows) {
    const key = keys ? JSON.stringify(keys.map((name) => row.get(name))) : row;
    const known = merged.get(key);
    if (known) for (const [name, value] of row) known.set(name, value);
    else merged.set(key, row);
  }
  const all = [...merged.values()];
  const fields = [...columns].map(([name, type]) => ({
    name,
    type,
    values: all.map((row) => row.get(name) ?? null),
  }));
  return [{ refId: '', fields }];
}

export function oldTable(frames: Frame[], options: Json): Frame[] {
  const filled = frames.filter(({ fields }) => fields[0]?.values.length);
  if (options['transform'] === 'table') return merge(filled);
  const series = filled.flatMap((frame) =>
    frame.fields
      .filter(({ type }) => type === 'number')
      .map((field) => ({
        name: nameOf(field, frame, frames),
        values: field.values,
        times: timesOf(frame) ?? [],
      })),
  );
  const row = (...cells: [string, Value][]): Row => new Map(cells);
  const samples = (cells: (name: string, value: Value) => [string, Value][]) =>
    series.flatMap(({ name, values, times }) =>
      values.map((value, at) => row(['Time', times[at] ?? null], ...cells(name, value))),
    );
  const columns = new Map<string, Field['type']>();
  if (options['transform'] === 'timeseries_aggregations') {
    const calcs = objects(options['columns'])
      .map((column) => ({ id: text(column['value']), title: text(column['text']) }))
      .filter(({ id }) => isReducer(id));
    columns.set('Metric', 'string');
    for (const { title } of calcs) columns.set(title, 'number');
    const rows = series.map(({ name, values }) =>
      row(['Metric', name], ...calcs.map(({ id, title }): [string, Value] => [title, reduce(id, values)])),
    );
    return table(columns, rows);
  }
  columns.set('Time', 'time');
  if (options['transform'] === 'timeseries_to_rows') {
    const rows = samples((name, value) => [
      ['Metric', name],
      ['Value', value],
    ]);
    return table(columns.set('Metric', 'string').set('Value', 'number'), rows);
  }
  for (const { name } of series) columns.set(name, 'number');
  return table(
    columns,
    samples((name, value) => [[name, value]]),
    ['Time'],
  );
}
