// Query results as Grafana's data frames, which transformations change and panels show.

import type { Labels } from '../api';
import type { Line } from '../logs/lines';
import type { Exemplar } from '../traces/exemplars';

/** An object of a dashboard file. The file is untrusted input, so no value in it has a guaranteed type. */
export type Json = { readonly [key: string]: unknown };

/** A time is in milliseconds. `null` is a missing value, and NaN is a value. */
export type Value = number | string | boolean | null;

export interface Field {
  /** `Time`, `Value`, `Value #A`, a metric's name or a label's name. */
  name: string;
  /** The values of `other` are JSON, such as the labels of lines. */
  type: 'time' | 'number' | 'string' | 'boolean' | 'other';
  values: Value[];
  labels?: Labels | undefined;
  /** The name that the query's `legendFormat` or a transformation gave the field. An override can replace it. */
  displayName?: string | undefined;
  /**
   * The name, such as `pod 2`, under which the next transformation still finds the field after other fields
   * were removed.
   */
  heldName?: string | undefined;
  /** Whether a transformation chose `displayName`. The panel's default display name then doesn't replace it. */
  isRenamed?: boolean | undefined;
  /**
   * Whether the field's nulls fill rows that only other fields had. Arithmetic treats such nulls as NaN, and
   * other nulls as zero.
   */
  isPadded?: boolean | undefined;
  /** The settings that a transformation took from the data. They replace the panel's defaults. */
  config?: Json | undefined;
  /** The exemplars of a TraceQL metrics query. */
  exemplars?: Exemplar[];
  /** Maps each value of this field to its log line, if the field comes from a log query. */
  lines?: ReadonlyMap<string, Line>;
}

/** Fields of equal length. A series is a frame with a time field and a number field. */
export interface Frame {
  /** The `refId` of the query that returned the frame. */
  refId: string;
  name?: string | undefined;
  fields: Field[];
  /** The log query that returned the frame's lines. */
  logQuery?: string;
}

/** Returns the name of the only label that occurs in the frames, or undefined if there are several or none. */
function onlyLabelOf(frames: readonly Frame[]): string | undefined {
  let only: string | undefined;
  for (const { fields } of frames) {
    for (const { labels } of fields) {
      for (const name in labels) {
        only ??= name;
        if (name !== only) return undefined;
      }
    }
  }
  return only;
}

interface Naming {
  onlyLabel: string | undefined;
  namesDiffer: boolean;
}

/**
 * Caches what naming needs to know about the frames. Examining all frames again for each field would take
 * quadratic time.
 */
const namings = new WeakMap<readonly Frame[], Naming>();

function namingOf(frames: readonly Frame[]): Naming {
  const naming = namings.get(frames) ?? {
    onlyLabel: onlyLabelOf(frames),
    namesDiffer: frames.some((other) => other.name !== frames[0]?.name),
  };
  namings.set(frames, naming);
  return naming;
}

function labelsText(labels: Labels, only: string | undefined): string {
  if (only !== undefined) return labels[only] ?? '';
  const pairs = Object.keys(labels)
    .sort()
    .map((name) => `${name}="${labels[name]}"`);
  return pairs.length > 0 ? `{${pairs.join(', ')}}` : '';
}

/** The name by which legends, overrides and transformations know a field, as Grafana derives it. */
export function nameOf(field: Field, frame: Frame, frames: readonly Frame[]): string {
  const given = field.displayName || field.heldName;
  if (given) return given;
  if (field.type === 'time' && !field.labels) return field.name;
  const { onlyLabel, namesDiffer } = namingOf(frames);
  const parts = [
    namesDiffer && frame.name,
    field.name !== 'Value' && field.name,
    field.labels && labelsText(field.labels, onlyLabel),
  ];
  const name =
    parts.filter(Boolean).join(' ') || (field.name === 'Value' && frame.name) || field.name || 'Value';
  if (name !== field.name) return name;
  // Fields of one frame that have the same name are numbered.
  const namesakes = frame.fields.filter((other) => other.name === name);
  return namesakes.length > 1 && namesakes.includes(field) ? `${name} ${namesakes.indexOf(field) + 1}` : name;
}
