// What the transformations share: finding fields by name, and choosing rows.

import { type Field, type Frame, nameOf, type Value } from '../frame';

/**
 * The maximum number of cells in a table. Without a limit, a join of many series with many points would
 * exhaust the memory of the tab.
 */
export const MAX_CELLS = 5_000_000;

export function checkSize(rows: number, columns: number) {
  if (rows * columns > MAX_CELLS)
    throw new Error(`a transformation would make a table of over ${MAX_CELLS} cells; select fewer series`);
}

export const lengthOf = (frame: Frame): number => frame.fields[0]?.values.length ?? 0;

export const rowsOf = (frame: Frame): number[] => Array.from({ length: lengthOf(frame) }, (_, row) => row);

export const timeOf = (frame: Frame): Field | undefined => frame.fields.find(({ type }) => type === 'time');

/**
 * Returns whether `names` has the name under which the query returned the field. Older files use `Value` for
 * a field that is named after its metric.
 */
export const hasRawName = ({ name, labels }: Field, names: ReadonlySet<unknown>): boolean =>
  names.has(name) || (names.has('Value') && labels?.['__name__'] === name);

/** Finds a field by name. A file may use the field's display name, or the name that the query returned. */
export function fieldNamed(name: string, frame: Frame, frames: readonly Frame[]): Field | undefined {
  const names = new Set([name]);
  return (
    frame.fields.find((field) => nameOf(field, frame, frames) === name) ??
    frame.fields.find((field) => hasRawName(field, names))
  );
}

/**
 * Returns the field with its present name, such as `pod 2`, held fixed. The name would otherwise change when
 * other fields are removed.
 */
export function keepingName(field: Field, frame: Frame, frames: readonly Frame[]): Field {
  return { ...field, heldName: nameOf(field, frame, frames) };
}

export const renamed = (field: Field, displayName: string): Field => ({
  ...field,
  displayName,
  isRenamed: true,
});

/**
 * Returns the `refId` for a frame that a transformation has built from several frames. Later steps and
 * overrides can refer to it.
 */
export const refIdOf = (id: string, frames: readonly Frame[]): string =>
  [id, ...frames.map(({ refId }) => refId)].join('-');

/** The frame with these rows, in this order. */
export function withRows(frame: Frame, rows: readonly number[]): Frame {
  const fields = frame.fields.map((field) => ({
    ...field,
    values: rows.map((row) => field.values[row] ?? null),
  }));
  return { ...frame, fields };
}

/** A field whose type follows from its values. */
export function fieldOf(name: string, values: Value[]): Field {
  const kind = typeof values.find((value) => value !== null);
  return { name, values, type: kind === 'string' || kind === 'boolean' ? kind : 'number' };
}

/** Returns a key that identifies a row by its values in the given fields. */
export const keyOf = (fields: readonly Field[], row: number): string =>
  JSON.stringify(fields.map(({ values }) => String(values[row])));

/** Groups items by key. The groups are in the order in which their keys first occur. */
export function grouped<T, K>(items: Iterable<T>, key: (item: T) => K): Map<K, T[]> {
  const groups = new Map<K, T[]>();
  for (const item of items) {
    const name = key(item);
    const group = groups.get(name);
    if (group) group.push(item);
    else groups.set(name, [item]);
  }
  return groups;
}
