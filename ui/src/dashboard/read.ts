// Reads the values of a dashboard file. A value of an unexpected type counts as absent.

import type { Json } from './frame';

export const isObject = (value: unknown): value is Json =>
  typeof value === 'object' && value !== null && !Array.isArray(value);

export const object = (value: unknown): Json => (isObject(value) ? value : {});

export const list = (value: unknown): unknown[] => (Array.isArray(value) ? value : []);

export const objects = (value: unknown): Json[] => list(value).filter(isObject);

export const text = (value: unknown, absent = ''): string => (typeof value === 'string' ? value : absent);

/** Reads a number. Also accepts a string, because old files store numbers as strings. */
export function number(value: unknown): number | undefined {
  const found = typeof value === 'string' && value.trim() !== '' ? Number(value) : value;
  return typeof found === 'number' && Number.isFinite(found) ? found : undefined;
}

/** A panel needs something that Quorate doesn't have. The message names it, as in `the panel type "geomap"`. */
export class Unsupported extends Error {}

/** Returns the message to show the user for any thrown value. */
export const messageOf = (error: unknown): string =>
  error instanceof Unsupported
    ? `Quorate doesn’t support ${error.message}.`
    : String(error instanceof Error ? error.message : error);
