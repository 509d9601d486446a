// The transformations that make one frame of several.

import { type Field, type Frame, type Json, nameOf, type Value } from '../frame';
import { list, text } from '../read';
import {
  checkSize,
  fieldNamed,
  fieldOf,
  grouped,
  keyOf,
  lengthOf,
  MAX_CELLS,
  refIdOf,
  rowsOf,
  timeOf,
  withRows,
} from './columns';
import { repeatsTimes, withGaps } from './samples';

/** A row of a join: its key, and for each frame the index of the row with that key, if there is one. */
type Joined = [key: Value, rows: (number | undefined)[]];

const rowsByKey = ({ values }: Field) => grouped(values.keys(), (row) => values[row] ?? null);

/**
 * Returns one row for each key. If a frame has a key several times, its last row with that key is used.
 * Numeric keys are sorted.
 */
function alignedRows(keys: Field[]): Joined[] {
  const [first = []] = keys.map(({ values }) => values);
  const isSame = ({ values }: Field) =>
    values.length === first.length && values.every((value, row) => value === first[row]);
  const byKey = ([one]: Joined, [other]: Joined) => Number(one) - Number(other) || 0;
  // Frames with the very same keys are put side by side, so a key that repeats keeps all its rows.
  if (keys.every(isSame)) return first.map((key, row): Joined => [key, keys.map(() => row)]).sort(byKey);
  const indexes = keys.map(rowsByKey);
  const all = [...new Set(indexes.flatMap((index) => [...index.keys()]))];
  checkSize(all.length, keys.length);
  return all.map((key): Joined => [key, indexes.map((index) => index.get(key)?.at(-1))]).sort(byKey);
}

/**
 * Pairs all rows with equal keys, as a join in SQL does. If `keepsAll` is set, the rows without a partner are
 * appended.
 */
function pairedRows(keys: Field[], keepsAll: boolean): Joined[] {
  let joined = keys[0]?.values.map((key, row): Joined => [key, [row]]) ?? [];
  for (const [before, field] of keys.slice(1).entries()) {
    const index = rowsByKey(field);
    const partners = (key: Value) => (key === null ? [] : (index.get(key) ?? []));
    checkSize(
      joined.reduce((count, [key]) => count + (partners(key).length || 1), 0),
      keys.length,
    );
    const pairs = joined.flatMap(([key, rows]) => partners(key).map((row): Joined => [key, [...rows, row]]));
    const paired = new Set(pairs.map(([key]) => key));
    const single = [
      ...joined.map(([key, rows]): Joined => [key, [...rows, undefined]]),
      ...[...index].flatMap(([key, rows]) => rows.map((row): Joined => [key, [...Array(before + 1), row]])),
    ];
    joined = keepsAll ? pairs.concat(single.filter(([key]) => !paired.has(key))) : pairs;
  }
  return joined;
}

/** Joins by the given field, or by time if no field is given. A frame without that field is left out. */
export function joinByField(frames: Frame[], options: Json): Frame[] {
  if (frames.length < 2) return frames;
  const name = text(options['byField']);
  const sides = frames.flatMap((frame) => {
    const key = name ? fieldNamed(name, frame, frames) : timeOf(frame);
    return key ? [{ frame, key }] : [];
  });
  if (!sides[0]) return frames;
  const mode = text(options['mode']) || 'outer';
  const keys = sides.map(({ key }) => key);
  const isEmpty = mode === 'inner' && sides.length < frames.length;
  const rows = isEmpty ? [] : mode === 'outer' ? alignedRows(keys) : pairedRows(keys, mode !== 'inner');
  checkSize(
    rows.length,
    sides.reduce((sum, { frame }) => sum + frame.fields.length, 0),
  );
  const fields = sides.flatMap(({ frame, key }, side) =>
    frame.fields
      .filter((field) => field !== key)
      .map((field) => ({
        ...field,
        name: field.name === 'Value' && frame.name ? frame.name : field.name,
        // Every field gets a `labels` object, even an empty one, so that time fields are numbered like other
        // fields of equal name.
        labels: { ...(frame.name && field.name !== 'Value' && { name: frame.name }), ...field.labels },
        heldName: undefined,
        isPadded: mode === 'outer' || field.isPadded,
        values: rows.map(([, of]) => field.values[of[side] ?? -1] ?? null),
      })),
  );
  const key = { ...sides[0].key, values: rows.map(([value]) => value) };
  return [{ refId: refIdOf('joinByField', frames), fields: [key, ...fields] }];
}

/**
 * Merges frames into one table. Rows are merged if they agree in the fields that all frames have, and
 * conflict in no other field.
 */
export function merge(given: Frame[]): Frame[] {
  const frames = given.filter(({ fields }) => fields.length > 0);
  if (frames.length < 2) return given;
  const columns = [
    ...grouped(
      frames.flatMap(({ fields }) => fields),
      ({ name }) => name,
    ),
  ];
  // The key consists of the fields that all frames share, but frames without rows are ignored. The result of
  // a query without data has no label fields, so it would keep all labels out of the key.
  const namesOfFilled = frames.filter(lengthOf).map(({ fields }) => new Set(fields.map(({ name }) => name)));
  const shared = columns.map(([name]) => name).filter((name) => namesOfFilled.every((own) => own.has(name)));
  if (shared.length === 0) return given;
  checkSize(
    frames.reduce((sum, frame) => sum + lengthOf(frame), 0),
    columns.length,
  );
  const rows: Map<string, Value>[] = [];
  const byKey = new Map<string, Map<string, Value>[]>();
  let comparisons = 0;
  for (const frame of frames) {
    const keyFields = shared.flatMap((name) => frame.fields.find((field) => field.name === name) ?? []);
    for (const at of rowsOf(frame)) {
      const cells = frame.fields.map(({ name, values }): [string, Value] => [name, values[at] ?? null]);
      const key = keyOf(keyFields, at);
      const candidates = byKey.get(key) ?? [];
      byKey.set(key, candidates);
      comparisons += candidates.length;
      if (comparisons > MAX_CELLS)
        throw new Error('too many rows to merge have the same key; select fewer series');
      const agreeing = candidates.filter((row) =>
        cells.every(([name, value]) => (row.get(name) ?? value) === value),
      );
      for (const row of agreeing) for (const [name, value] of cells) row.set(name, value);
      if (agreeing.length > 0) continue;
      const row = new Map(cells);
      candidates.push(row);
      rows.push(row);
    }
  }
  const fields = columns.map(([name, namesakes]): Field => {
    const [first = fieldOf(name, [])] = namesakes;
    // A name from a query's legend is kept if all merged fields have that name. A name from a transformation
    // is dropped.
    const isNamed =
      first.labels &&
      !first.isRenamed &&
      namesakes.every(({ displayName }) => displayName === first.displayName);
    return {
      ...first,
      labels: undefined,
      isRenamed: false,
      isPadded: true,
      displayName: isNamed ? first.displayName : undefined,
      values: rows.map((row) => row.get(name) ?? null),
    };
  });
  return [{ refId: refIdOf('merge', frames), fields }];
}

/** Puts all fields side by side, without matching rows. */
export function concatenate(given: Frame[], options: Json): Frame[] {
  if (given.length < 2) return given;
  const frames = given.map(withGaps);
  const length = Math.max(...frames.map(lengthOf));
  const marked = (field: Field, { name }: Frame): Field => {
    if (!name || options['frameNameMode'] === 'drop') return field;
    if (options['frameNameMode'] === 'label')
      return { ...field, labels: { ...field.labels, [text(options['frameNameLabel'], 'frame')]: name } };
    return { ...field, name: field.name === 'Value' ? name : `${name} · ${field.name}` };
  };
  const fields = frames.flatMap((frame) =>
    frame.fields.map((field) => ({ ...marked(field, frame), isPadded: true })),
  );
  checkSize(length, fields.length);
  const rows = Array.from({ length }, (_, row) => row);
  return [withRows({ refId: '', fields }, rows)];
}

/** One row for each sample, the newest first. Tables of several series stay as they are. */
export function seriesToRows(frames: Frame[]): Frame[] {
  if (frames.length === 0 || !frames.every(timeOf) || frames.some(repeatsTimes)) return frames;
  const samples = frames.flatMap((frame) => {
    const times = timeOf(frame)?.values ?? [];
    return frame.fields
      .filter(({ type }) => type === 'number')
      .flatMap((field) => {
        const name = nameOf(field, frame, frames);
        return field.values.map((value, row) => ({ time: Number(times[row]), name, value }));
      });
  });
  samples.sort((one, other) => other.time - one.time);
  const fields: Field[] = [
    { name: 'Time', type: 'time', values: samples.map(({ time }) => time) },
    { name: 'Metric', type: 'string', values: samples.map(({ name }) => name) },
    { name: 'Value', type: 'number', values: samples.map(({ value }) => value) },
  ];
  return [{ refId: refIdOf('seriesToRows', frames), fields }];
}

/** One row for each combination of the labels `join`, and one column for each value of the label `value`. */
export function joinByLabels(frames: Frame[], options: Json): Frame[] {
  const by = text(options['value']);
  const series = frames.flatMap((frame) =>
    frame.fields
      .filter(({ type, labels }) => type !== 'time' && labels?.[by] !== undefined)
      .map((field) => ({ ...field, times: timeOf(frame)?.values ?? rowsOf(frame) })),
  );
  if (frames.length === 0) return [];
  if (series.length === 0) throw new Error(`no series has the label "${by}", by which the panel joins them`);
  const given = list(options['join']).map(String);
  const names =
    given.length > 0
      ? given
      : [...new Set(series.flatMap(({ labels }) => Object.keys(labels ?? {})))].filter((name) => name !== by);
  const groups = grouped(series, ({ labels }) => JSON.stringify(names.map((name) => labels?.[name])));
  const columns = [...new Set(series.map(({ labels }) => labels?.[by] ?? ''))];
  const rows = [...groups.values()].flatMap((group) => {
    const byColumn = new Map(
      group.map(({ labels, times, values }) => [
        labels?.[by],
        new Map(times.map((at, row) => [at, values[row]])),
      ]),
    );
    return [...new Set(group.flatMap(({ times }) => times))]
      .sort((one, other) => Number(one) - Number(other))
      .map((at) => ({ labels: group[0]?.labels, byColumn, at }));
  });
  checkSize(rows.length, names.length + columns.length);
  const fields = [
    ...names.map((name) =>
      fieldOf(
        name,
        rows.map(({ labels }) => labels?.[name] ?? ''),
      ),
    ),
    ...columns.map((name) =>
      fieldOf(
        name,
        rows.map(({ byColumn, at }) => byColumn.get(name)?.get(at) ?? null),
      ),
    ),
  ];
  return [{ refId: refIdOf('joinByLabels', frames), fields }];
}
