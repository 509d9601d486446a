// Log lines. Their times are nanoseconds, which don't fit into a number.

import type { Labels } from '../api';
import { clockText, dayText, pad } from '../time_text';
import type { Zone } from '../zone';

export interface Line {
  /** A key that is unique within this page. Lines have no ids, and two lines can be equal. */
  key: number;
  timeNs: bigint;
  text: string;
  /** The labels of the line's stream. */
  labels: Labels;
  /** Structured metadata, such as `trace_id` and `detected_level`. */
  metadata: Labels;
  /** The labels that the stages of the query have set. */
  parsed: Labels;
}

export type Order = 'newest-first' | 'oldest-first';

/** A stream in a response with `categorize-labels`. */
export interface Stream {
  stream: Labels;
  values: [timeNs: string, text: string, categories?: { structuredMetadata?: Labels; parsed?: Labels }][];
}

const NONE: Labels = Object.freeze({});
let keys = 0;

/** The lines of a response, in its order. */
export function linesOf(streams: Stream[]): Line[] {
  return streams.flatMap(({ stream, values }) =>
    values.map(([time, text, categories]) => ({
      key: ++keys,
      timeNs: BigInt(time),
      text,
      labels: stream,
      metadata: categories?.structuredMetadata ?? NONE,
      parsed: categories?.parsed ?? NONE,
    })),
  );
}

/** A sorted copy. Lines of the same time keep their order. */
export function inOrder(lines: Line[], order: Order): Line[] {
  const sign = order === 'oldest-first' ? 1 : -1;
  return [...lines].sort((a, b) => (a.timeNs < b.timeNs ? -sign : a.timeNs > b.timeNs ? sign : 0));
}

export const nsOf = (ms: number) => BigInt(Math.round(ms)) * 1_000_000n;

/** Converts nanoseconds to milliseconds, rounding down. */
export const msOf = (ns: bigint) => Number(ns / 1_000_000n);

const fraction = (ns: bigint) => pad(Number(ns % 1_000_000_000n), 9);

/** The time of day with 3 or 9 decimals. */
export const lineClock = (ns: bigint, zone: Zone, decimals: 3 | 9 = 3) =>
  `${clockText(msOf(ns), zone)}.${fraction(ns).slice(0, decimals)}`;

export const exactTimeText = (ns: bigint, zone: Zone) =>
  `${dayText(msOf(ns), zone)} ${lineClock(ns, zone, 9)}`;

export const rfc3339 = (ns: bigint) => `${exactTimeText(ns, 'UTC').replace(' ', 'T')}Z`;

/** The levels, the most severe first. */
export const LEVELS = ['critical', 'error', 'warn', 'info', 'debug', 'trace', 'unknown'] as const;
export type Level = (typeof LEVELS)[number];

export const LEVEL_LABEL = 'detected_level';

const LEVEL_NAMES: [Level, RegExp][] = [
  ['critical', /^(crit|fatal|emerg|alert|panic)/i],
  ['error', /^(err|severe)/i],
  ['warn', /^(warn|wrn)/i],
  ['info', /^(inf|notice)/i],
  ['debug', /^(debug|dbg)/i],
  ['trace', /^(trace|trc)/i],
];

/** Maps the name of a level, which a sender can choose freely, to one of `LEVELS`. */
export const levelNamed = (name: string | undefined): Level =>
  LEVEL_NAMES.find(([, names]) => names.test(name ?? ''))?.[0] ?? 'unknown';

export const levelOf = ({ labels, metadata, parsed }: Line) =>
  levelNamed(parsed[LEVEL_LABEL] ?? metadata[LEVEL_LABEL] ?? labels[LEVEL_LABEL]);

/** Estimates the memory of a line, in characters. The labels of its stream are shared, so they don't count. */
export function sizeOf({ text, metadata, parsed }: Line): number {
  let size = text.length;
  for (const labels of [metadata, parsed]) for (const name in labels) size += (labels[name]?.length ?? 0) + 8;
  return size;
}

/** The labels in which the streams of lines differ. */
export function differingLabels(lines: Line[]): Set<string> {
  const streams = new Set<Labels>();
  for (const { labels } of lines) streams.add(labels);
  const [first = NONE] = streams;
  const names = new Set<string>();
  for (const labels of streams) {
    for (const name in labels) if (labels[name] !== first[name]) names.add(name);
    for (const name in first) if (labels[name] !== first[name]) names.add(name);
  }
  return names;
}
