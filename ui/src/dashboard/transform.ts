// Grafana's transformations. A test compares them with the table of what is supported.

import type { Zone } from '../zone';
import type { Frame, Json } from './frame';
import { isObject, object, text, Unsupported } from './read';
import { SUPPORTED } from './supported';
import { checkSize, lengthOf } from './transformations/columns';
import { configFromData, rowsToFields } from './transformations/config';
import { convertFieldType } from './transformations/convert';
import { extractFields } from './transformations/extract';
import * as fields from './transformations/fields';
import * as joins from './transformations/joins';
import * as reshape from './transformations/reshape';
import * as rows from './transformations/rows';
import { samplesOnly } from './transformations/samples';

export const MAX_TRANSFORMATIONS = SUPPORTED.maxTransformations;

export const TRANSFORMATIONS = new Map<string, (frames: Frame[], options: Json, zone: Zone) => Frame[]>([
  ['calculateField', fields.calculateField],
  ['concatenate', joins.concatenate],
  ['configFromData', configFromData],
  ['convertFieldType', convertFieldType],
  ['extractFields', extractFields],
  ['filterByRefId', fields.filterByRefId],
  ['filterByValue', rows.filterByValue],
  ['filterFieldsByName', fields.filterFieldsByName],
  ['groupBy', rows.groupBy],
  ['groupingToMatrix', reshape.groupingToMatrix],
  ['joinByField', joins.joinByField],
  ['joinByLabels', joins.joinByLabels],
  ['labelsToFields', fields.labelsToFields],
  ['limit', rows.limit],
  ['merge', joins.merge],
  ['organize', fields.organize],
  ['partitionByValues', reshape.partitionByValues],
  ['reduce', rows.reduceSeries],
  ['renameByRegex', fields.renameByRegex],
  ['rowsToFields', rowsToFields],
  ['seriesToColumns', joins.joinByField],
  ['seriesToRows', joins.seriesToRows],
  ['sortBy', rows.sortBy],
  ['transpose', reshape.transpose],
]);

/**
 * The transformations that keep the names of fields. After any other step, and at the end, Grafana derives
 * the names anew.
 */
const KEEP_NAMES = [
  'calculateField',
  'convertFieldType',
  'filterFieldsByName',
  'limit',
  'organize',
  'renameByRegex',
  'sortBy',
];

const namedAnew = (frame: Frame): Frame => ({
  ...frame,
  fields: frame.fields.map(({ heldName: _, ...field }) => field),
});

function interpolated(value: unknown, interpolate: (text: string) => string): unknown {
  if (typeof value === 'string') return interpolate(value);
  if (Array.isArray(value)) return value.map((item) => interpolated(item, interpolate));
  if (!isObject(value)) return value;
  return Object.fromEntries(
    Object.entries(value).map(([key, item]) => [interpolate(key), interpolated(item, interpolate)]),
  );
}

function applied(frames: Frame[], step: Json, interpolate: (text: string) => string, zone: Zone): Frame[] {
  const apply = TRANSFORMATIONS.get(text(step['id']));
  if (!apply) throw new Unsupported(`the transformation "${text(step['id'])}"`);
  const filter = object(step['filter']);
  const kind = text(filter['id']);
  if (kind && kind !== 'byRefId') throw new Unsupported(`the frame filter "${kind}"`);
  const chosen = new Set(fields.filterByRefId(frames, { include: filter['options'] }));
  const changed = apply([...chosen], object(interpolated(step['options'], interpolate)), zone);
  // The frames that the filter leaves out go where Grafana puts them, because a later join numbers fields by
  // the order of the frames.
  const others = frames.filter((frame) => !chosen.has(frame));
  const place = Math.max(
    0,
    frames.findIndex((frame, at) => at > 0 && !chosen.has(frame)),
  );
  return [...changed.slice(0, place), ...others, ...changed.slice(place)];
}

/** Applies a panel's transformations in order. `schemaVersion` is the dashboard's. Throws `Unsupported`. */
export function transform(
  given: Frame[],
  transformations: Json[],
  interpolate: (text: string) => string,
  schemaVersion = Infinity,
  zone: Zone = 'local',
): Frame[] {
  const steps = transformations.filter(
    (step) => step['disabled'] !== true && (text(step['topic']) || 'series') === 'series',
  );
  if (steps.length === 0) return given;
  if (steps.length > MAX_TRANSFORMATIONS)
    throw new Unsupported(`more than ${MAX_TRANSFORMATIONS} transformations`);
  let frames = given.map(samplesOnly);
  for (const step of steps) {
    frames = applied(frames, step, interpolate, zone);
    if (!KEEP_NAMES.includes(text(step['id']))) frames = frames.map(namedAnew);
    // In older files, this step also merged its results.
    if (step['id'] === 'labelsToFields' && schemaVersion < 31) frames = joins.merge(frames);
    checkSize(
      frames.reduce((cells, frame) => cells + lengthOf(frame) * frame.fields.length, 0),
      1,
    );
  }
  return frames.map(namedAnew);
}
