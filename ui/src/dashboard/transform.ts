// Grafana's transformations. The crate quorate-dashboard-format lists the same ones, to report the others.

import type { Frame, Json } from './frame';
import { isObject, object, text, Unsupported } from './read';
import * as fields from './transformations/fields';
import * as joins from './transformations/joins';
import * as rows from './transformations/rows';

export const TRANSFORMATIONS = new Map<string, (frames: Frame[], options: Json) => Frame[]>([
  ['calculateField', fields.calculateField],
  ['concatenate', joins.concatenate],
  ['convertFieldType', fields.convertFieldType],
  ['filterByRefId', fields.filterByRefId],
  ['filterByValue', rows.filterByValue],
  ['filterFieldsByName', fields.filterFieldsByName],
  ['groupBy', rows.groupBy],
  ['groupingToMatrix', rows.groupingToMatrix],
  ['joinByField', joins.joinByField],
  ['joinByLabels', joins.joinByLabels],
  ['labelsToFields', fields.labelsToFields],
  ['limit', rows.limit],
  ['merge', joins.merge],
  ['organize', fields.organize],
  ['reduce', rows.reduceSeries],
  ['renameByRegex', fields.renameByRegex],
  ['seriesToColumns', joins.joinByField],
  ['seriesToRows', joins.seriesToRows],
  ['sortBy', rows.sortBy],
]);

function interpolated(value: unknown, interpolate: (text: string) => string): unknown {
  if (typeof value === 'string') return interpolate(value);
  if (Array.isArray(value)) return value.map((item) => interpolated(item, interpolate));
  if (!isObject(value)) return value;
  return Object.fromEntries(
    Object.entries(value).map(([key, item]) => [interpolate(key), interpolated(item, interpolate)]),
  );
}

/** Applies a panel's transformations in order. Throws `Unsupported`. */
export function transform(
  given: Frame[],
  transformations: Json[],
  interpolate: (text: string) => string,
): Frame[] {
  let frames = given;
  for (const step of transformations) {
    if (step['disabled'] === true || step['topic'] === 'annotations') continue;
    const apply = TRANSFORMATIONS.get(text(step['id']));
    if (!apply) throw new Unsupported(`the transformation "${text(step['id'])}"`);
    const filter = object(step['filter']);
    const kind = text(filter['id']);
    if (kind && kind !== 'byRefId') throw new Unsupported(`the frame filter "${kind}"`);
    // The frames that a filter leaves out pass unchanged.
    const chosen = new Set(fields.filterByRefId(frames, { include: filter['options'] }));
    const options = object(interpolated(step['options'], interpolate));
    frames = [...apply([...chosen], options), ...frames.filter((frame) => !chosen.has(frame))];
  }
  return frames;
}
