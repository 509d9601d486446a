// The lines that a logs panel shows.

import type { Labels } from '../../api';
import { differingLabels, type Line, linesOf, nsOf } from '../../logs/lines';
import type { Frame } from '../frame';
import { text } from '../read';
import { grouped, timeOf } from '../transformations/columns';
import { refuse } from './options';

/**
 * Returns the log lines of a frame. As in Grafana, the text comes from the first string field, so a
 * transformation can put another field in its place.
 */
export function linesIn(frame: Frame): Line[] {
  const [times, texts] = [timeOf(frame), frame.fields.find(({ type }) => type === 'string')];
  if (!times || !texts) return [];
  const ids = frame.fields.find(({ lines }) => lines);
  const labels = frame.fields.find(({ name, type }) => name === 'labels' && type === 'other');
  return texts.values.flatMap((value, row) => {
    const shown = String(value ?? '');
    const line = ids?.lines?.get(text(ids.values[row]));
    if (line) return line.text === shown ? line : { ...line, text: shown };
    const stream: Labels = JSON.parse(text(labels?.values[row], '{}'));
    return linesOf([{ stream, values: [[String(nsOf(Number(times.values[row]) || 0)), shown]] }]);
  });
}

/**
 * Replaces each line by the equal line in `before`, if there is one. The list then keeps that line's details
 * open through a refresh.
 */
export function withKnown(lines: Line[], before: Line[]): Line[] {
  const identity = ({ key: _, timeNs, ...rest }: Line) => `${timeNs}${JSON.stringify(rest)}`;
  const known = grouped(before, identity);
  return lines.map((line) => known.get(identity(line))?.shift() ?? line);
}

/** For each deduplication strategy, the parts of a line that are ignored when lines are compared. */
const IGNORED = new Map([
  ['exact', /\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d[.,]\d+(Z|[+-]\d\d:\d\d)/g],
  ['numbers', /\d/g],
  ['signature', /\w/g],
]);

/** Leaves out each line that repeats the one before it. */
export function withoutRepeats(lines: Line[], strategy: string): Line[] {
  if (strategy === '' || strategy === 'none') return lines;
  const ignored = IGNORED.get(strategy) ?? refuse('deduplication', strategy);
  const rests = lines.map((line) => line.text.replace(ignored, ''));
  return lines.filter((_, at) => rests[at] !== rests[at - 1]);
}

/** The labels that the streams of all lines have. */
export function commonLabels(lines: Line[]): [name: string, value: string][] {
  const differing = differingLabels(lines);
  return Object.entries(lines[0]?.labels ?? {}).filter(([name]) => !differing.has(name));
}
