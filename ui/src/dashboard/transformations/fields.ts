// The transformations that choose, rename, order and add fields.

import { type Field, type Frame, type Json, nameOf, type Value } from '../frame';
import { expand } from '../panels/templates';
import { patternOf } from '../patterns';
import { list, number, object, text, Unsupported } from '../read';
import { reduce, reducerName } from '../reducers';
import {
  checkSize,
  fieldNamed,
  grouped,
  hasRawName,
  keepingName,
  lengthOf,
  renamed,
  rowsOf,
  timeOf,
} from './columns';
import { joinByField } from './joins';

type Test = (field: Field, name: string) => boolean;

/** Returns a test for the fields that the options name, or undefined if they name none. */
function testOf(options: Json): Test | undefined {
  const names = new Set(list(options['names']));
  const source = text(options['pattern']);
  if (names.size === 0 && !source) return undefined;
  const pattern = source ? patternOf(source) : undefined;
  return (field, name) => names.has(name) || hasRawName(field, names) || !!pattern?.test(name);
}

export function filterFieldsByName(frames: Frame[], options: Json): Frame[] {
  if (options['byVariable'] === true) throw new Unsupported('fields chosen by a variable');
  const [include, exclude] = [testOf(object(options['include'])), testOf(object(options['exclude']))];
  const isKept = (field: Field, frame: Frame) => {
    const name = nameOf(field, frame, frames);
    return !exclude?.(field, name) && (include?.(field, name) ?? true);
  };
  return frames
    .map((frame) => {
      const kept = frame.fields.filter((field) => isKept(field, frame));
      return { ...frame, fields: kept.map((field) => keepingName(field, frame, frames)) };
    })
    .filter(({ fields }) => fields.length > 0);
}

export function filterByRefId(frames: Frame[], options: Json): Frame[] {
  const [include, exclude] = [text(options['include']), text(options['exclude'])];
  const matches = (source: string, refId: string) =>
    source.startsWith('/') ? patternOf(source).test(refId) : source.split('|').includes(refId);
  return frames.filter(
    ({ refId }) => !(exclude && matches(exclude, refId)) && (!include || matches(include, refId)),
  );
}

/** Expands the template of a field's new name. Like a display name, it can use the field's variables. */
const newNameOf = (template: string, field: Field, frame: Frame, encode?: (text: string) => string) =>
  expand(template, { field, frame, name: nameOf(field, frame, [frame]) }, String, encode);

export function organize(frames: Frame[], options: Json): Frame[] {
  const mode = text(options['orderByMode']) || 'manual';
  if (mode !== 'manual') throw new Unsupported(`the field order "${mode}"`);
  const mapOf = (key: string) => new Map(Object.entries(object(options[key])));
  const chosen = (key: string) => ({ names: [...mapOf(key)].flatMap(([name, is]) => (is ? [name] : [])) });
  const [positions, newNames] = [mapOf('indexByName'), mapOf('renameByName')];
  const kept = filterFieldsByName(frames, {
    include: chosen('includeByName'),
    exclude: chosen('excludeByName'),
  });
  const positionOf = (field: Field) => number(positions.get(field.heldName ?? '')) ?? Number.MAX_SAFE_INTEGER;
  const rename = (field: Field, frame: Frame) => {
    const name = text(newNames.get(field.heldName ?? ''));
    return name ? renamed(field, newNameOf(name, field, frame)) : field;
  };
  return kept.map((frame) => ({
    ...frame,
    fields: [...frame.fields]
      .sort((one, other) => positionOf(one) - positionOf(other))
      .map((field) => rename(field, frame)),
  }));
}

export function renameByRegex(frames: Frame[], options: Json): Frame[] {
  const pattern = patternOf(text(options['regex'], '(.*)'));
  const rename = (field: Field, frame: Frame) => {
    const name = nameOf(field, frame, [frame]);
    if (!pattern.test(name)) return field;
    const literally = (value: string) => value.split('$').join('$$');
    const replacement = newNameOf(text(options['renamePattern'], '$1'), field, frame, literally);
    return renamed(field, pattern.replace(name, replacement));
  };
  return frames.map((frame) => ({ ...frame, fields: frame.fields.map((field) => rename(field, frame)) }));
}

export function labelsToFields(frames: Frame[], options: Json): Frame[] {
  const kept = list(options['keepLabels']);
  const labelsOf = (field: Field) =>
    Object.entries(field.labels ?? {}).filter(([name]) => kept.length === 0 || kept.includes(name));
  const column = (name: string, values: Value[]): Field => ({ name, type: 'string', values });
  if (options['mode'] === 'rows') {
    return frames.flatMap((frame) =>
      frame.fields.flatMap((field) => {
        const labels = labelsOf(field);
        const fields = ['label', 'value'].map((name, at) =>
          column(
            name,
            labels.map((label) => label[at] ?? ''),
          ),
        );
        return labels.length > 0 ? [{ ...frame, name: nameOf(field, frame, frames), fields }] : [];
      }),
    );
  }
  let cells = 0;
  return frames.map((frame) => {
    const columns = new Map<string, Field>();
    const unlabelled = (field: Field): Field => {
      if (!field.labels) return field;
      let { name } = field;
      for (const [label, value] of labelsOf(field)) {
        cells += lengthOf(frame);
        checkSize(cells, 1);
        if (label === options['valueLabel']) name = value;
        else
          columns.set(
            JSON.stringify([label, value]),
            column(
              label,
              field.values.map(() => value),
            ),
          );
      }
      return { ...field, name, labels: undefined, displayName: undefined, isRenamed: false };
    };
    const fields = frame.fields.map(unlabelled);
    const byLabel = grouped(columns.values(), ({ name }) => name);
    return { ...frame, fields: [...fields, ...[...byLabel.values()].flat()] };
  });
}

const OPERATORS = new Map<string, (left: number, right: number) => number>([
  ['+', (left, right) => left + right],
  ['-', (left, right) => left - right],
  ['*', (left, right) => left * right],
  ['/', (left, right) => left / right],
]);

interface Calculation {
  name: string;
  /** Returns the calculated values, or undefined if the frame lacks an operand. */
  valuesOf: (frame: Frame) => Value[] | undefined;
}

/** An operand is a field's name or a number. Since Grafana 11.3, it is `{matcher}` or `{fixed}`. */
function operandOf(given: unknown): string {
  if (typeof given === 'string') return given;
  const { id = 'byName', options } = object(object(given)['matcher']);
  if (id !== 'byName') throw new Unsupported(`the field matcher "${String(id)}"`);
  return text(object(given)['fixed']) || text(options);
}

function binary(options: Json, frames: Frame[]): Calculation {
  const sign = text(options['operator']) || '+';
  const operator = OPERATORS.get(sign);
  if (!operator) throw new Unsupported(`the operator "${sign}"`);
  const operands = [operandOf(options['left']), operandOf(options['right'])];
  const valuesOf = (frame: Frame) => {
    const [left, right] = operands.map((operand) => {
      const [field, constant] = [fieldNamed(operand, frame, frames), number(operand)];
      if (field) return field.values.map((value) => Number(value ?? (field.isPadded ? Number.NaN : 0)));
      return constant === undefined ? undefined : rowsOf(frame).map(() => constant);
    });
    return right && left?.map((one, row) => operator(one, right[row] ?? Number.NaN));
  };
  return { name: operands.join(` ${sign} `), valuesOf };
}

function reduceRow(options: Json, frames: Frame[]): Calculation {
  const id = text(options['reducer']) || 'sum';
  const isIncluded = testOf({ names: options['include'] }) ?? ((field) => field.type === 'number');
  // In this calculation, Grafana counts nulls too. Dashboards rely on that to count the series of sparse
  // results.
  const countsNulls = id === 'count' && options['nullValueMode'] !== 'connected';
  const valuesOf = (frame: Frame) => {
    const fields = frame.fields.filter((field) => isIncluded(field, nameOf(field, frame, frames)));
    return rowsOf(frame).map((row) =>
      reduce(
        countsNulls ? 'countAll' : id,
        fields.map(({ values }) => values[row] ?? null),
      ),
    );
  };
  return { name: reducerName(id), valuesOf };
}

export function calculateField(given: Frame[], options: Json): Frame[] {
  const isSeries = options['timeSeries'] !== false;
  const mode = text(options['mode']) || 'reduceRow';
  // A calculation with a fixed number applies to each series separately, so the series aren't joined.
  const { right } = object(options['binary']);
  const isFixed = mode === 'binary' && number(object(right)['fixed'] ?? right) !== undefined;
  const frames = isSeries && !isFixed && given.every(timeOf) ? joinByField(given, {}) : given;
  if (mode !== 'binary' && mode !== 'reduceRow') throw new Unsupported(`the calculation mode "${mode}"`);
  const calculation =
    mode === 'binary'
      ? binary(object(options['binary']), frames)
      : reduceRow(object(options['reduce']), frames);
  return frames.flatMap((frame) => {
    const values = calculation.valuesOf(frame);
    if (!values) return options['replaceFields'] ? [] : frame;
    const time = timeOf(frame);
    const kept = options['replaceFields'] ? (time && isSeries ? [time] : []) : frame.fields;
    const alias = text(options['alias']);
    const field: Field = { name: alias || calculation.name, type: 'number', values };
    return { ...frame, fields: [...kept, alias ? renamed(field, alias) : field] };
  });
}
