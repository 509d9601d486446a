// The requests that Loki's data source sends to the API, and the frames that it builds from log lines.

import type { Labels } from '../api';
import { type Line, msOf, nsOf } from '../logs/lines';
import type { Frame } from './frame';
import type { SampleQuery } from './queries';

/** Reads the query of a variable. Without a `label`, it asks for the names of labels. */
export function labelQueryOf(query: string): { label?: string; selector: string } {
  const [, name, inside = ''] = /^(label_names|label_values)\s*\((.*)\)$/s.exec(query) ?? [];
  if (!name) throw new Error('A variable of Loki needs label_names() or label_values(selector, label).');
  const comma = name === 'label_names' ? inside.length : inside.lastIndexOf(',');
  const label = inside.slice(comma + 1).trim();
  const selector = inside
    .slice(0, Math.max(0, comma))
    .trim()
    .replace(/^\{\s*\}$/, '');
  // The label is part of the request's path, where `.` or `..` would lead to another route.
  if (/^\.{1,2}$/.test(label)) throw new Error('label_values() needs the name of a label.');
  return name === 'label_names' ? { selector } : { label, selector };
}

/** The path and the parameters for a metric query. */
export function samplesRequestOf({ expr: query, at }: SampleQuery): [string, Record<string, string>] {
  const time = (ms: number) => String(nsOf(Math.max(0, ms)));
  if (typeof at === 'number') return ['query', { query, time: time(at) }];
  const end = time(at.startMs + (at.count - 1) * at.stepMs);
  return ['query_range', { query, start: time(at.startMs), end, step: `${at.stepMs}ms` }];
}

function allLabelsOf({ labels, metadata, parsed }: Line): Labels {
  const all = Object.entries({ ...labels, ...metadata, ...parsed });
  return Object.fromEntries(all.sort(([a], [b]) => (a < b ? -1 : 1)));
}

/**
 * Builds a frame from log lines. The fields have the same names and order as in Grafana, because
 * transformations refer to them.
 */
export function frameOfLines(refId: string, query: string, lines: Line[]): Frame {
  const byId = new Map(lines.map((line, at) => [`${line.timeNs}_${refId}${at}`, line]));
  return {
    refId,
    logQuery: query,
    fields: [
      { name: 'labels', type: 'other', values: lines.map((line) => JSON.stringify(allLabelsOf(line))) },
      { name: 'Time', type: 'time', values: lines.map(({ timeNs }) => msOf(timeNs)) },
      { name: 'Line', type: 'string', values: lines.map(({ text }) => text) },
      { name: 'tsNs', type: 'string', values: lines.map(({ timeNs }) => String(timeNs)) },
      { name: 'id', type: 'string', values: [...byId.keys()], lines: byId },
    ],
  };
}
