// Applies a panel's defaults and overrides to its fields, and turns their values into text and colour.

import { extent } from '../../extent';
import type { Zone } from '../../zone';
import { type Field, type Frame, type Json, nameOf, type Value } from '../frame';
import { patternOf } from '../patterns';
import { isObject, list, number, object, objects, text } from '../read';
import { keepsUnit, reduce } from '../reducers';
import { SUPPORTED } from '../supported';
import { timeOf } from '../transformations/columns';
import { mappingOf } from './mappings';
import { clamp, defaultsOf } from './options';
import { matcherOf } from './overrides';
import { type Colour, colourNamed, GREY, schemeColour, shaded, type Theme } from './palette';
import { expand } from './templates';
import { type Formatted, format, isBoolean, isDate } from './units';

export interface Context {
  theme: Theme;
  zone: Zone;
  /** Fills in variables. `format` applies to the references that don't specify a format. */
  interpolate: (text: string, format?: string) => string;
}

export interface Shown extends Formatted {
  value: Value;
  colour: Colour;
  /** Whether a value mapping gave the text. */
  isMapped?: boolean;
}

/** A threshold. The first one starts at minus infinity. */
interface Step {
  from: number;
  colour: Colour;
}

/** A field with its configuration. */
export interface Column {
  field: Field;
  frame: Frame;
  name: string;
  config: Json;
  custom: Json;
  unit: string;
  /**
   * Whether the panel shows one figure per field. The field's unit then applies to that figure, even if the
   * figure is a count.
   */
  isFigure: boolean;
  /** `min` and `max` are the configured limits, or the limits of the data if none are configured. */
  min: number;
  max: number;
  steps: Step[];
  /** The colour of all values, unless the colour depends on the value. */
  colour: Colour | undefined;
  /** Returns the text and colour of a value. `index` overrides the field's position in the palette. */
  show(value: Value, index?: number): Shown;
}

type Configured = Pick<Column, 'field' | 'frame' | 'name' | 'config' | 'custom'>;

const PALETTE_TYPES = ['timeseries', 'piechart', 'barchart', 'histogram'];
const FIGURE_TYPES = ['stat', 'gauge', 'bargauge', 'piechart'];
/** The settings that an override adds to, instead of replacing them. The override's items come first. */
const LISTS = ['mappings', 'links'];
export const DEFAULT_THRESHOLDS = { steps: [{ color: 'green' }, { color: 'red', value: 80 }] };

/**
 * Returns a field's settings before overrides: the panel's defaults that apply to the field, and the field's
 * own settings.
 */
function startOf(field: Field, defaults: Json): Map<string, unknown> {
  const config = new Map(Object.entries(defaults));
  if (field.type === 'time') for (const key of ['displayName', 'noValue', 'mappings']) config.delete(key);
  if (field.type !== 'number') config.delete('decimals');
  if (field.isRenamed) config.delete('displayName');
  const { thresholds, ...own } = field.config ?? {};
  for (const [key, value] of Object.entries(own)) config.set(key, value);
  // Thresholds from the data start with the panel's base colour.
  const [base = DEFAULT_THRESHOLDS.steps[0]] = objects(object(defaults['thresholds'])['steps']);
  if (thresholds) config.set('thresholds', { steps: [base, ...list(object(thresholds)['steps'])] });
  return config;
}

/** Returns a function that configures a field. */
function configurer(panel: Json, frames: Frame[], { interpolate }: Context) {
  const defaults = defaultsOf(panel);
  const isForSeries = ({ matcher }: Json) => (text(object(matcher)['scope']) || 'series') === 'series';
  const rules = objects(object(panel['fieldConfig'])['overrides'])
    .filter(isForSeries)
    .map((rule) => ({
      matches: matcherOf(object(rule['matcher']), interpolate),
      properties: objects(rule['properties']),
      isFinal: rule['final'] === true,
    }));
  return (field: Field, frame: Frame): Configured => {
    const config = startOf(field, defaults);
    const custom = new Map(Object.entries(object(defaults['custom'])));
    const derived = nameOf(field, frame, frames);
    const named = () => expand(text(config.get('displayName')), { field, frame, name: derived }, interpolate);
    let name = named() || derived;
    for (const rule of rules) {
      if (!rule.matches(field, frame, name)) continue;
      for (const { id, value, pattern } of rule.properties) {
        const [first = '', second = '', third] = text(id).split('.');
        if (LISTS.includes(first) && Array.isArray(value))
          config.set(first, [...value, ...list(config.get(first))].slice(0, SUPPORTED.maxRules));
        else if (!second) config.set(first, value);
        else if (first === 'custom')
          custom.set(second, third ? { ...object(custom.get(second)), [third]: value } : value);
        if (id !== 'displayName') continue;
        // An old table's column style has a pattern, and its alias replaces only the matching part of the
        // name.
        name = (text(pattern) ? patternOf(text(pattern)).replace(name, named()) : named()) || derived;
      }
      if (rule.isFinal) break;
    }
    return { field, frame, name, config: Object.fromEntries(config), custom: Object.fromEntries(custom) };
  };
}

function stepsOf(config: Json, min: number, max: number, theme: Theme): Step[] {
  const thresholds: Json = isObject(config['thresholds']) ? config['thresholds'] : DEFAULT_THRESHOLDS;
  const absolute = (value: number) => {
    if (thresholds['mode'] !== 'percentage') return value;
    // If `min` equals `max`, as when all values are zero, every value counts as 0 %, and so never reaches a
    // threshold above 0 %.
    return max === min && value > 0 ? Infinity : min + ((max - min) * value) / 100;
  };
  return objects(thresholds['steps'])
    .map((step, at) => {
      const value = at === 0 ? undefined : number(step['value']);
      return {
        from: value === undefined ? -Infinity : absolute(value),
        colour: colourNamed(step['color'], theme) ?? GREY,
      };
    })
    .sort((a, b) => a.from - b.from || 0);
}

export const stepAt = (steps: Step[], value: number): Step | undefined =>
  steps.reduce((found, step) => (value >= step.from ? step : found), steps[0]);

/** Returns the position of a value between the column's minimum and maximum, from 0 to 1. */
export const shareOf = ({ min, max }: Pick<Column, 'min' | 'max'>, value: Value) =>
  value === null ? 0 : clamp((Number(value) - min) / (max - min) || 0, 0, 1);

function limitsOf({ config, field }: Configured, ofPanel: [number, number]): [number, number] {
  const [low, high] = config['fieldMinMax'] === true ? extent([field.values]) : ofPanel;
  const [min, max] = [number(config['min']), number(config['max'])];
  if (min !== undefined && max !== undefined) return min <= max ? [min, max] : [max, min];
  // If all values are equal, their range would be empty, so it is extended to zero.
  const [from, to] = low > high ? [0, 1] : low < high ? [low, high] : [Math.min(0, low), Math.max(0, high)];
  // If only one limit is configured, all data may lie beyond it. Choose the other limit so that the range
  // isn't reversed.
  if (max !== undefined) return [from < max ? from : Math.min(0, max), max];
  return [min ?? from, Math.max(min ?? to, to)];
}

const hash = (name: string) => [...name].reduce((sum, char) => (sum * 31 + char.charCodeAt(0)) % 9_973, 0);

function columnOf(
  base: Configured,
  place: number,
  limits: [number, number],
  mode: string,
  context: Context,
): Omit<Column, 'isFigure'> {
  const { theme, zone } = context;
  const { config, field, name } = base;
  const [min, max] = limits;
  const steps = stepsOf(config, min, max, theme);
  const own = text(config['unit']);
  const unit = field.type === 'time' && !isDate(own) ? 'dateTimeAsIso' : own;
  const decimals = number(config['decimals']);
  const fixed = colourNamed(object(config['color'])['fixedColor'], theme) ?? GREY;
  const mapping = mappingOf(config['mappings']);
  const colourOf = (size: number, index: number): Colour => {
    if (mode === 'fixed') return fixed;
    if (mode === 'shades') return shaded(fixed, [0, 0.3, -0.3, 0.15, -0.15, 0.45, -0.45][index % 7] ?? 0);
    if (mode.startsWith('palette')) return theme.series(mode.endsWith('by-name') ? hash(name) % 30 : index);
    if (mode.startsWith('continuous'))
      return schemeColour(mode.slice(11), shareOf({ min, max }, size), theme);
    return stepAt(steps, size)?.colour ?? GREY;
  };
  // A label's value is only read as a number if it has been given a unit.
  const isText = unit === 'string' || (!unit && field.type !== 'number' && field.type !== 'boolean');
  const written = (value: Value, size: number): Formatted => {
    if (value === null || value === '')
      return { text: text(config['noValue'], String(number(config['noValue']) ?? '')) };
    if (typeof value === 'boolean' && !isBoolean(unit)) return { text: String(value) };
    if (isText || (typeof value === 'string' && Number.isNaN(size))) return { text: String(value) };
    return format(size, unit, decimals, zone);
  };
  const show = (value: Value, index = place): Shown => {
    const size = value === null || value === '' || isText ? Number.NaN : Number(value);
    const mapped = mapping(value);
    const words = mapped?.['text'];
    const colour = colourNamed(mapped?.['color'], theme) ?? colourOf(size, index);
    return {
      ...(typeof words === 'string' ? { text: words, isMapped: true } : written(value, size)),
      value,
      colour,
    };
  };
  const colour = /^(fixed|shades|palette)/.test(mode) ? colourOf(0, place) : undefined;
  return { ...base, unit, min, max, steps, colour, show };
}

/** All fields of the frames, in order. Throws `Unsupported`. */
export function columnsOf(panel: Json, frames: Frame[], context: Context): Column[] {
  const configure = configurer(panel, frames, context);
  const numeric = frames.flatMap(({ fields }) => fields.filter(({ type }) => type === 'number'));
  const limits = extent(numeric.map(({ values }) => values));
  const usual = PALETTE_TYPES.includes(text(panel['type'])) ? 'palette-classic' : 'thresholds';
  const isFigure = FIGURE_TYPES.includes(text(panel['type']));
  let place = 0;
  return frames.flatMap((frame) =>
    frame.fields.map((field) => {
      const base = configure(field, frame);
      const mode = text(object(base.config['color'])['mode']) || usual;
      const index = field.type === 'number' ? place++ : place;
      return { ...columnOf(base, index, limitsOf(base, limits), mode, context), isFigure };
    }),
  );
}

/** Returns a column without values. Its settings decide what the panel shows if there is no data. */
export function emptyColumn(panel: Json, context: Context): Column | undefined {
  const frame: Frame = { refId: '', fields: [{ name: '', type: 'number', values: [] }] };
  return columnsOf({ ...panel, fieldConfig: { defaults: defaultsOf(panel) } }, [frame], context)[0];
}

export function calculated(column: Column, reducer: string, values = column.field.values): Shown {
  const isZero = column.config['nullValueMode'] === 'null as zero';
  const result = reduce(reducer, isZero ? values.map((value) => value ?? 0) : values);
  const shown = column.show(result);
  if (column.isFigure || keepsUnit(reducer) || typeof result !== 'number') return shown;
  const isShare = reducer === 'diffperc';
  const plain = format(
    result,
    isShare ? 'percent' : '',
    isShare ? number(column.config['decimals']) : undefined,
    'UTC',
  );
  return { ...plain, value: result, colour: shown.colour };
}

/** The one colour of a whole series. */
export const seriesColour = (column: Column): Colour =>
  column.colour ??
  calculated(
    column,
    text(object(column.config['color'])['seriesBy']).match(/^m(in|ax)$/)?.[0] ?? 'lastNotNull',
  ).colour;

export const isHidden = ({ custom }: Column, from: 'viz' | 'legend' | 'tooltip') => {
  const hidden = object(custom['hideFrom']);
  return hidden[from] === true || (from === 'viz' && hidden['graph'] === true);
};

export const timesOf = (frame: Frame) => timeOf(frame)?.values;
