// Puts the series of a chart on common times, and stacks them.

import type { Heights } from '../../paint';
import { type Stacked, stack } from '../../stack';
import type { Json, Value } from '../frame';
import { number, object, text } from '../read';
import { repeatsTimes } from '../transformations/samples';
import { type Column, timesOf } from './fields';
import { isFiniteNumber } from './options';

export const MAX_SERIES = 500;

/** `undefined` marks a time at which only other series have a sample. Unlike null, it doesn't cause a gap. */
type Samples = (Value | undefined)[];

export interface Series {
  column: Column;
  values: Samples;
}

/** A series as it is drawn, after its transform and stacking. If the line has no base, its area ends at zero. */
export interface Line extends Series, Stacked {
  /** Lines with the same key share an axis. */
  scale: string;
}

export function aligned(columns: Column[]): { times: number[]; series: Series[] } {
  const all = new Set<Value>();
  for (const frame of new Set(columns.map((column) => column.frame))) {
    for (const time of timesOf(frame) ?? []) all.add(time);
  }
  const times = [...all].filter(isFiniteNumber).sort((a, b) => a - b);
  const places = new Map<Value, number>(times.map((time, at) => [time, at]));
  const series = columns.map((column) => {
    const values: Samples = new Array(times.length).fill(undefined);
    const absent = column.config['nullValueMode'] === 'null as zero' ? 0 : null;
    timesOf(column.frame)?.forEach((time, row) => {
      const at = places.get(time);
      if (at !== undefined) values[at] = column.field.values[row] ?? absent;
    });
    return { column, values };
  });
  return { times, series };
}

/** Returns a note if `aligned` has left out rows, and otherwise an empty string. */
export const repeatNote = (series: Series[]) =>
  [...new Set(series.map(({ column }) => column.frame))].some(repeatsTimes)
    ? 'Of rows with the same time, only the last is drawn.'
    : '';

/** Returns the median distance between consecutive times, or `absent` if there are fewer than two times. */
export function stepOf(times: number[], absent: number): number {
  const steps = Float64Array.from(times.slice(1), (time, at) => time - (times[at] ?? 0)).sort();
  return steps[steps.length >> 1] ?? absent;
}

export const stackingOf = (custom: Json) => text(object(custom['stacking'])['mode']) || 'none';

function scaleKey({ config, custom, unit }: Column): string {
  const { type, log } = object(custom['scaleDistribution']);
  return JSON.stringify([
    stackingOf(custom) === 'percent' ? 'share' : unit || 'none',
    ...[config['min'], config['max'], custom['axisSoftMin'], custom['axisSoftMax']].map(number),
    text(type) === '' || type === 'linear' ? '' : [type, log],
    text(custom['axisLabel']),
    custom['axisPlacement'] === 'right',
  ]);
}

/** `spanNulls` connects a line across gaps, and `insertNulls` breaks it. Both may be a time in milliseconds. */
function connect(top: Heights, times: number[], custom: Json) {
  const longest = custom['spanNulls'] === true ? Infinity : (number(custom['spanNulls']) ?? 0);
  if (longest <= 0) return;
  let last = -1;
  top.forEach((value, at) => {
    if (typeof value !== 'number') return;
    if (last >= 0 && (times[at] ?? 0) - (times[last] ?? 0) <= longest) top.fill(undefined, last + 1, at);
    last = at;
  });
}

function heightsOf({ column: { custom }, values }: Series, times: number[]): Heights {
  const sign = custom['transform'] === 'negative-Y' ? -1 : 1;
  const top = values.map((value) => {
    if (value === undefined) return undefined;
    return value !== null && Number.isFinite(Number(value)) ? sign * Number(value) : null;
  });
  if (custom['transform'] === 'constant') return top.fill(top.find(isFiniteNumber) ?? null);
  connect(top, times, custom);
  return top;
}

export function linesOf(series: Series[], times: number[]): Line[] {
  const lines = series.map(
    (each): Line => ({ ...each, top: heightsOf(each, times), scale: scaleKey(each.column) }),
  );
  const stacks = new Map<string, Line[]>();
  for (const line of lines) {
    const { custom } = line.column;
    if (stackingOf(custom) === 'none' || custom['transform'] === 'constant') continue;
    // Lines that are mostly negative have a stack of their own, which grows downwards.
    const balance = line.top.reduce<number>((sum, value) => sum + Math.sign(value ?? 0), 0);
    const isDown = balance === 0 ? custom['transform'] === 'negative-Y' : balance < 0;
    const group = object(custom['stacking'])['group'] ?? 'A';
    const key = JSON.stringify([
      isDown,
      stackingOf(custom),
      group,
      line.scale,
      custom['drawStyle'] ?? 'line',
    ]);
    stacks.set(key, [...(stacks.get(key) ?? []), line]);
  }
  for (const members of stacks.values()) {
    stack(members, stackingOf(members[0]?.column.custom ?? {}) === 'percent');
  }
  for (const line of lines) {
    const below = text(line.column.custom['fillBelowTo']);
    if (below) line.base = lines.find(({ column }) => column.name === below)?.top ?? line.base;
  }
  return lines;
}
