// The data of a panel as one table, for inspecting it and for a CSV file.

import { record, textField } from '../csv';
import { type Frame, nameOf, type Value } from './frame';
import { keepingName, rowsOf } from './transformations/columns';
import { joinByField } from './transformations/joins';
import { repeatsTimes } from './transformations/samples';

/**
 * Joins several series into one table, with a column of times and a column for each series. Tables are not
 * changed.
 */
export function tablesOf(frames: Frame[]): Frame[] {
  const named = frames.map((frame) => ({
    ...frame,
    fields: frame.fields.map((field) => keepingName(field, frame, frames)),
  }));
  const isSeries = (frame: Frame) =>
    frame.fields.length === 2 && frame.fields[0]?.type === 'time' && !repeatsTimes(frame);
  return named.length > 1 && named.every(isSeries) ? joinByField(named, {}) : named;
}

function cellOf(value: Value, isTime: boolean): string {
  if (value === null) return '';
  if (isTime) return new Date(Number(value)).toJSON() ?? '';
  return typeof value === 'string' ? textField(value) : String(value);
}

/** The records of the file: exact values, and times in UTC. An empty line separates tables. */
export const csvOf = (tables: Frame[]): string[] =>
  tables.flatMap((table, at) => [
    ...(at > 0 ? [record([])] : []),
    record(table.fields.map((field) => textField(nameOf(field, table, tables)))),
    ...rowsOf(table).map((row) =>
      record(table.fields.map(({ values, type }) => cellOf(values[row] ?? null, type === 'time'))),
    ),
  ]);
