// The values that a stat, gauge, bar gauge or pie chart shows, by its `reduceOptions`.

import { differing, shortName } from '../../series';
import type { Frame, Json } from '../frame';
import { patternOf } from '../patterns';
import { number, object, objects, text } from '../read';
import { reducerName } from '../reducers';
import { samplesOnly } from '../transformations/samples';
import { type Column, type Context, calculated, columnsOf, isHidden, type Shown } from './fields';
import { type Link, linksOf } from './links';
import { clamp, cutNote, strings } from './options';
import { colourNamed } from './palette';
import { expand } from './templates';
import { type Formatted, joined } from './units';

export interface Reading {
  name: string;
  shown: Shown;
  column: Column;
  links: Link[];
  /** Whether the reading is calculated from the whole column, rather than taken from one row. */
  isReduced: boolean;
}

export const MAX_READINGS = 500;
/** Grafana's default limit on the number of rows. */
const DEFAULT_LIMIT = 25;

function chosen(all: Column[], options: Json, { interpolate }: Context): Column[] {
  const named = all.filter(({ name }) => name === options['column']);
  if (named.length > 0) return named;
  const fields = interpolate(text(options['fields']));
  if (!fields) return all.filter(({ field }) => field.type === 'number');
  const pattern = patternOf(fields);
  return all.filter(({ name }) => name === fields || pattern.test(name));
}

/** A row is named by the texts in it. */
function rowName(column: Column, row: number, siblings: Column[], context: Context): string {
  const template = text(column.config['displayName']);
  if (template) return expand(template, { ...column, row }, context.interpolate);
  const others = siblings.filter((other) => other !== column);
  const parts = others
    .filter(({ field }) => field.type === 'string')
    .map((other) => joined(other.show(other.field.values[row] ?? null)))
    .filter(Boolean);
  const isAmbiguous = parts.length === 0 || others.some(({ field }) => field.type === 'number');
  return [...parts, ...(isAmbiguous ? [column.name] : [])].join(' ');
}

/** An override can colour a row by its name, as if it were a field. */
function rowColours(panel: Json, { theme }: Context) {
  return new Map(
    objects(object(panel['fieldConfig'])['overrides']).map(({ matcher, properties }) => {
      const colour = object(objects(properties).find(({ id }) => id === 'color')?.['value']);
      return [object(matcher)['options'], colourNamed(colour['fixedColor'], theme)];
    }),
  );
}

export function readingsOf(
  panel: Json,
  frames: Frame[],
  context: Context,
): { readings: Reading[]; note: string } {
  const options = object(object(panel['options'])['reduceOptions']);
  const all = columnsOf(panel, frames.map(samplesOnly), context);
  const columns = chosen(all, options, context).filter(
    (column) => column.field.values.length > 0 && !isHidden(column, 'viz'),
  );
  const readings: Reading[] = [];
  const add = (column: Column, name: string, shown: Shown, row?: number) =>
    readings.push({
      name,
      shown,
      column,
      links: linksOf(column, shown, row, context),
      isReduced: row === undefined,
    });
  if (options['values'] === true) {
    const limit = clamp(number(options['limit']) || DEFAULT_LIMIT, 1, MAX_READINGS);
    const colours = rowColours(panel, context);
    for (const column of columns) {
      if (readings.length >= limit) break;
      const siblings = all.filter(({ frame }) => frame === column.frame);
      for (const [row, value] of column.field.values.slice(0, limit - readings.length).entries()) {
        const name = rowName(column, row, siblings, context);
        const shown = column.show(value, readings.length);
        add(column, name, { ...shown, colour: colours.get(name) ?? shown.colour }, row);
      }
    }
    const count = columns.reduce((sum, { field }) => sum + field.values.length, 0);
    return { readings, note: cutNote(readings.length, count, 'values') };
  }
  const named = [...new Set(strings(options['calcs']))];
  const calcs = named.length > 0 ? named : [Array.isArray(options['calcs']) ? 'last' : 'lastNotNull'];
  for (const column of columns) {
    for (const calc of calcs.slice(0, MAX_READINGS - readings.length)) {
      // For a text column, the old singlestat panel shows the first value instead of an average or a sum.
      const isText =
        options['column'] && column.field.type === 'string' && /^(avg|mean|sum|total)$/.test(calc);
      add(
        column,
        calcs.length > 1 ? `${reducerName(calc)} ${column.name}` : column.name,
        calculated(column, isText ? 'first' : calc),
      );
    }
  }
  return { readings, note: cutNote(readings.length, columns.length * calcs.length, 'values') };
}

/**
 * Adds the prefix and the postfix of an old singlestat panel. They are added only to numbers, and a postfix
 * that repeats the unit is dropped.
 */
export function affixed({ shown, column }: Reading, prefix: string, postfix: string): Formatted {
  if (shown.isMapped || shown.value === null) return shown;
  const { suffix = '' } = shown;
  const repeats = suffix !== '' && [column.unit, suffix.trim()].includes(postfix.trim());
  return {
    prefix: prefix + (shown.prefix ?? ''),
    text: shown.text,
    suffix: repeats ? suffix : suffix + postfix,
  };
}

/**
 * Returns short names for small tiles. If the series are named by all their labels, only the labels that
 * differ between them are kept.
 */
export function briefNames(readings: Reading[]): string[] {
  const names = readings.map(({ name }) => name);
  const isSelector = ({ name, column }: Reading) => name.endsWith('"}') && !column.config['displayName'];
  if (readings.length < 2 || !readings.every(isSelector)) return names;
  const all = readings.map(({ column }) => column.field.labels ?? {});
  const by = differing(all);
  const brief = all.map((labels) => shortName(labels, by));
  return new Set(brief).size === brief.length ? brief : names;
}
