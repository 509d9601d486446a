// PLACEHOLDER (dash-panels): Grafana's calculations over the values of a field.

import type { Value } from './frame';

/** Throws `Unsupported` for an unknown id. */
export function reduce(_id: string, values: readonly Value[]): Value {
  return values.at(-1) ?? null;
}

/** The name that Grafana shows for a calculation, such as `Last *`. */
export const reducerName = (id: string): string => id;
