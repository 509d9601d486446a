// Query results as Grafana's data frames, which transformations change and panels show.

import type { Labels } from '../api';

/** An object of a dashboard file. The file is foreign text, so no value in it has a guaranteed type. */
export type Json = { readonly [key: string]: unknown };

/** A time is in milliseconds. `null` is a missing value, and NaN is a value. */
export type Value = number | string | boolean | null;

export interface Field {
  /** `Time`, `Value`, `Value #A`, a metric's name or a label's name. */
  name: string;
  type: 'time' | 'number' | 'string' | 'boolean';
  values: Value[];
  labels?: Labels | undefined;
  /** The name that the query's `legendFormat` or a transformation gave it. An override can replace it. */
  displayName?: string | undefined;
}

/** Fields of equal length. A series is a frame with a time field and a number field. */
export interface Frame {
  /** The `refId` of the query that returned it. */
  refId: string;
  name?: string | undefined;
  fields: Field[];
}

/** The name by which legends, overrides and transformations know a field, as Grafana derives it. */
export function nameOf(field: Field, frame: Frame, frames: readonly Frame[]): string {
  if (field.displayName !== undefined) return field.displayName;
  const labels = Object.entries(field.labels ?? {}).filter(([name]) => name !== '__name__');
  const selector = labels.map(([name, value]) => `${name}=${JSON.stringify(value)}`).join(', ');
  const namesDiffer = frames.some((other) => other.name !== frame.name);
  const parts = [
    namesDiffer && field.type !== 'time' ? frame.name : undefined,
    field.name === 'Value' ? undefined : field.name,
    selector && `{${selector}}`,
  ];
  return parts.filter(Boolean).join(' ') || frame.name || field.name;
}
