// The transformation `convertFieldType`.

import { timeMs } from '../../time_text';
import { type Zone, zoneNamed } from '../../zone';
import { type Field, type Frame, type Json, nameOf, type Value } from '../frame';
import { dateText } from '../panels/dates';
import { number, objects, text, Unsupported } from '../read';
import { hasRawName } from './columns';

/** `pattern` is the step's `dateFormat`. */
type Conversion = (value: Value, from: Field['type'], pattern: string, zone: Zone) => Value;

/** The patterns of seconds and milliseconds since 1970, and those that begin with an ISO date. */
const READABLE_TIME = /^(|X|x|YYYY-MM-DD([ T]HH:mm(:ss(\.SSS)?)?Z?)?)$/;

const toTime: Conversion = (value, from, pattern, zone) => {
  if (from === 'time' && pattern !== 'X') return value;
  const count = number(value);
  if (count !== undefined) return pattern === 'X' ? count * 1e3 : count;
  if (typeof value !== 'string') return null;
  if (!READABLE_TIME.test(pattern)) throw new Unsupported(`reading times in the format "${pattern}"`);
  return /^\d{4}-/.test(value) ? (timeMs(value, 0, zone) ?? null) : null;
};

const toText: Conversion = (value, from, pattern, zone) => {
  if (value === null) return null;
  return from === 'time' ? dateText(Number(value), pattern || 'YYYY-MM-DDTHH:mm:ssZ', zone) : String(value);
};

/** Grafana drops the separators of thousands. */
const toNumber: Conversion = (value) =>
  value === null
    ? null
    : (number(typeof value === 'string' ? value.replaceAll(',', '') : Number(value)) ?? null);

const CONVERSIONS = new Map<string, [Field['type'], Conversion]>([
  ['number', ['number', toNumber]],
  ['string', ['string', toText]],
  ['boolean', ['boolean', (value) => Boolean(value)]],
  ['time', ['time', toTime]],
]);

export function convertFieldType(frames: Frame[], options: Json, usualZone: Zone): Frame[] {
  return objects(options['conversions']).reduce((all, step) => {
    const destination = text(step['destinationType']);
    if (!destination) return all;
    const [type, convert] = CONVERSIONS.get(destination) ?? [];
    if (!type || !convert) throw new Unsupported(`the conversion to "${destination}"`);
    const target = new Set([step['targetField']]);
    const zone = zoneNamed(text(step['timezone'])) ?? usualZone;
    const converted = (field: Field, frame: Frame): Field => {
      if (!target.has(nameOf(field, frame, all)) && !hasRawName(field, target)) return field;
      const values = field.values.map((value) => convert(value, field.type, text(step['dateFormat']), zone));
      return { ...field, type, values };
    };
    return all.map((frame) => ({ ...frame, fields: frame.fields.map((field) => converted(field, frame)) }));
  }, frames);
}
