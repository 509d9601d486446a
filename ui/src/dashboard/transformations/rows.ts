// The transformations that choose, order and summarise rows.

import { type Field, type Frame, type Json, nameOf, type Value } from '../frame';
import { patternOf } from '../patterns';
import { list, number, object, objects, text, Unsupported } from '../read';
import { reduce, reducerName } from '../reducers';
import { fieldNamed, fieldOf, grouped, keyOf, refIdOf, rowsOf, withRows } from './columns';

/** A missing value and NaN come first. */
function compare(one: Value = null, other: Value = null): number {
  if (typeof one === 'string' && typeof other === 'string') return one.localeCompare(other);
  const rank = (value: Value) => (value === null || Number.isNaN(value) ? -Infinity : Number(value));
  return rank(one) - rank(other) || 0;
}

/** Grafana uses only the first of the sort keys. */
export function sortBy(frames: Frame[], options: Json): Frame[] {
  const [sort = {}] = objects(options['sort']);
  const sign = sort['desc'] ? -1 : 1;
  return frames.map((frame) => {
    const values = fieldNamed(text(sort['field']), frame, frames)?.values;
    if (!values) return frame;
    return withRows(
      frame,
      rowsOf(frame).sort((one, other) => sign * compare(values[one], values[other])),
    );
  });
}

/** A negative limit keeps the last rows. */
export function limit(frames: Frame[], options: Json): Frame[] {
  const count = number(options['limitField']) ?? 10;
  return frames.map((frame) =>
    withRows(frame, count < 0 ? rowsOf(frame).slice(count) : rowsOf(frame).slice(0, count)),
  );
}

function conditionOf(config: Json): (value: Value) => boolean {
  const options = object(config['options']);
  const given = String(options['value'] ?? '');
  const numeric = (test: (value: number, bound: number) => boolean) => (value: Value) =>
    value !== null && test(Number(value), Number(given));
  const isEqual = (value: Value) =>
    typeof value === 'number' ? value === number(given) : String(value) === given;
  const contains = (value: Value) =>
    String(value ?? '')
      .toLowerCase()
      .includes(given.toLowerCase());
  switch (config['id']) {
    case 'isNull':
      return (value) => value === null;
    case 'isNotNull':
      return (value) => value !== null;
    case 'equal':
      return isEqual;
    case 'notEqual':
      return (value) => !isEqual(value);
    case 'greater':
      return numeric((value, bound) => value > bound);
    case 'greaterOrEqual':
      return numeric((value, bound) => value >= bound);
    case 'lower':
      return numeric((value, bound) => value < bound);
    case 'lowerOrEqual':
      return numeric((value, bound) => value <= bound);
    case 'between':
      return numeric((value) => value > Number(options['from']) && value < Number(options['to']));
    case 'substring':
      return contains;
    case 'notSubstring':
      return (value) => typeof value === 'string' && value !== '' && !contains(value);
    case 'regex': {
      // Unlike elsewhere, Grafana doesn't anchor this expression.
      const pattern = patternOf(`/${given}/`);
      return (value) => pattern.test(String(value));
    }
    default:
      throw new Unsupported(`the condition "${text(config['id'])}"`);
  }
}

export function filterByValue(frames: Frame[], options: Json): Frame[] {
  const filters = objects(options['filters']).map((filter) => ({
    name: text(filter['fieldName']),
    holds: conditionOf(object(filter['config'])),
  }));
  return frames.map((frame) => {
    const tests = filters.map(({ name, holds }) => {
      const values = fieldNamed(name, frame, frames)?.values;
      // No row meets a condition on a field that is missing.
      return (row: number) => values !== undefined && holds(values[row] ?? null);
    });
    if (tests.length === 0) return frame;
    const matches = (row: number) =>
      tests[options['match'] === 'all' ? 'every' : 'some']((test) => test(row));
    return withRows(
      frame,
      rowsOf(frame).filter((row) => matches(row) !== (options['type'] === 'exclude')),
    );
  });
}

/**
 * Returns the calculations for a field. A field by which rows are grouped can only be counted, although a
 * file may still list calculations from before the field was used for grouping.
 */
function aggregationsOf({ operation, aggregations }: Json): unknown[] {
  const ids = [...new Set(list(aggregations))];
  return operation === 'aggregate' || (operation === 'groupby' && ids.join() === 'count') ? ids : [];
}

export function groupBy(frames: Frame[], options: Json): Frame[] {
  const settings = new Map(Object.entries(object(options['fields'])));
  if (![...settings.values()].some((setting) => object(setting)['operation'] === 'groupby')) return frames;
  return frames.flatMap((frame) => {
    const columns = frame.fields.map((field) => {
      const name = nameOf(field, frame, frames);
      const setting = object(settings.get(name) ?? settings.get(field.name));
      // With several frames, Grafana names the results without labels, so that they can be merged.
      return { field, name: frames.length > 1 ? (field.displayName ?? field.name) : name, setting };
    });
    const keys = columns
      .filter(({ setting }) => setting['operation'] === 'groupby')
      .map(({ field }) => field);
    if (keys.length === 0) return [];
    const groups = [...grouped(rowsOf(frame), (row) => keyOf(keys, row)).values()];
    const aggregated = columns.flatMap(({ field, name, setting }) =>
      aggregationsOf(setting).map((id): Field => {
        const values = groups.map((rows) =>
          reduce(
            text(id),
            rows.map((row) => field.values[row] ?? null),
          ),
        );
        const made = fieldOf(`${name} (${text(id)})`, values);
        return /^(first|last)/.test(text(id))
          ? { ...made, type: field.type, isPadded: !/Null/.test(text(id)) && field.isPadded }
          : made;
      }),
    );
    const firsts = withRows(
      { refId: frame.refId, fields: keys },
      groups.map(([first = 0]) => first),
    );
    return [{ ...firsts, fields: [...firsts.fields, ...aggregated] }];
  });
}

/**
 * Applies a calculation. As in Grafana's table, the result is NaN if the values give no result, and null if
 * there are no values.
 */
const resultOf = (id: string, values: Value[]): Value =>
  reduce(id, values) ?? (values.length === 0 || id === 'first' || id === 'last' ? null : Number.NaN);

/** Makes a row of each series, or with `reduceFields` reduces each field to one value. */
export function reduceSeries(frames: Frame[], options: Json): Frame[] {
  const matcher = text(object(options['fields'])['id']);
  if (matcher) throw new Unsupported(`the field matcher "${matcher}"`);
  const ids = Array.isArray(options['reducers']) ? [...new Set(options['reducers'].map(String))] : ['max'];
  if (ids.length === 0 || frames.length === 0) return frames;
  if (options['mode'] === 'reduceFields') {
    const reduced = (field: Field) =>
      ids.map(
        (id): Field => ({
          ...field,
          type: /^(first|last|allValues|uniqueValues)/.test(id) ? field.type : 'number',
          labels: ids.length > 1 ? { ...field.labels, reducer: reducerName(id) } : field.labels,
          values: [reduce(id, field.values)],
        }),
      );
    const isKept = ({ type }: Field) => type !== 'time' || options['includeTimeField'] === true;
    return frames.map((frame) => ({ ...frame, fields: frame.fields.filter(isKept).flatMap(reduced) }));
  }
  const series = frames.flatMap((frame) =>
    frame.fields
      .filter(({ type }) => type !== 'time')
      .map((field) => (options['labelsToFields'] ? field : { ...field, name: nameOf(field, frame, frames) })),
  );
  const labels = options['labelsToFields']
    ? new Set(series.flatMap((field) => Object.keys(field.labels ?? {})))
    : [];
  const fields = [
    fieldOf(
      'Field',
      series.map(({ name }) => name),
    ),
    ...[...labels].map((name) =>
      fieldOf(
        name,
        series.map((field) => field.labels?.[name] ?? null),
      ),
    ),
    ...ids.map((id) =>
      fieldOf(
        reducerName(id),
        series.map(({ values }) => resultOf(id, values)),
      ),
    ),
  ];
  return [{ refId: refIdOf('reduce', frames), fields }];
}
