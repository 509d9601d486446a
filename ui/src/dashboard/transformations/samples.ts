// Adds and removes the gaps of series. A series arrives with null at each step that has no sample, but
// Grafana adds such nulls only for charts over time. So transformations, tables and stats are given only the
// samples. Otherwise `last` could be null, and the sum of a gap would be zero.

import type { Field, Frame, Value } from '../frame';
import { checkSize, rowsOf, timeOf, withRows } from './columns';

/** The time field of a series remembers the query's steps, so that a chart can show the gaps again. */
type TimeField = Field & { steps?: readonly Value[] };

/**
 * Removes the rows that have no sample. A frame is filtered only once, because a row with a null that a
 * transformation produced must be kept.
 */
export function samplesOnly(frame: Frame): Frame {
  const [time, ...others]: TimeField[] = frame.fields;
  if (time?.type !== 'time' || time.steps) return frame;
  const value = others.length === 1 ? others[0] : undefined;
  const stepped: TimeField = { ...time, steps: value ? time.values : [] };
  const series = { ...frame, fields: [stepped, ...others] };
  if (!value?.values.includes(null)) return series;
  return withRows(
    series,
    rowsOf(frame).filter((row) => value.values[row] !== null),
  );
}

/** The frame with a row of nulls at each step that it lacks. */
export function withGaps(frame: Frame): Frame {
  const time: TimeField | undefined = timeOf(frame);
  if (!time?.steps?.length) return frame;
  const present = new Set(time.values);
  const values = [...time.values, ...time.steps.filter((step) => !present.has(step))];
  if (values.length === time.values.length) return frame;
  checkSize(values.length, frame.fields.length);
  return withRows(
    { ...frame, fields: frame.fields.map((field) => (field === time ? { ...time, values } : field)) },
    [...values.keys()].sort((one, other) => Number(values[one]) - Number(values[other])),
  );
}

/** Whether a time occurs twice, as in a table of several series. */
export function repeatsTimes(frame: Frame): boolean {
  const times = timeOf(frame)?.values ?? [];
  return new Set(times).size < times.length;
}
