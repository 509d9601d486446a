// Small helpers for the options of panels.

import type { Json } from '../frame';
import { list, object, Unsupported } from '../read';

export { clamp } from '../../clamp';

export const strings = (value: unknown): string[] =>
  list(value).filter((item): item is string => typeof item === 'string' && item !== '');

export const hasOptions = (panel: Json) => Object.keys(object(panel['options'])).length > 0;

export const defaultsOf = (panel: Json) => object(object(panel['fieldConfig'])['defaults']);

export function refuse(what: string, value: unknown): never {
  throw new Unsupported(`the ${what} ${JSON.stringify(value)}`);
}

/** Throws `Unsupported` if the value is a text other than those in `known`. */
export function expectOneOf(known: string[], what: string, value: unknown) {
  if (typeof value === 'string' && value !== '' && !known.includes(value)) refuse(what, value);
}

export const isFiniteNumber = (value: unknown): value is number => Number.isFinite(value);

/** Returns a note that says how much a panel leaves out, or an empty string if it shows everything. */
export const cutNote = (shown: number, all: number, things: string) =>
  all > shown
    ? `Only the first ${shown.toLocaleString('en')} of ${all.toLocaleString('en')} ${things} are shown.`
    : '';
