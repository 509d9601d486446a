// The transformations that turn the values of a table into fields or frames.

import { type Field, type Frame, type Json, nameOf, type Value } from '../frame';
import { list, object, text } from '../read';
import { checkSize, fieldNamed, grouped, hasRawName, refIdOf, renamed, rowsOf, withRows } from './columns';

/**
 * The maximum number of fields or frames that a step creates. A field or a frame costs far more than a cell.
 */
const MAX_MADE = 10_000;

export function checkMade(count: number, things: string) {
  if (count > MAX_MADE)
    throw new Error(`a transformation would make over ${MAX_MADE} ${things}; select fewer rows`);
}

const EMPTY_CELLS = new Map<unknown, Value>([
  ['zero', 0],
  ['true', true],
  ['false', false],
]);

/**
 * Pivots three columns into a matrix. One column names the rows, another names the columns, and the third
 * fills the cells.
 */
export function groupingToMatrix(frames: Frame[], options: Json): Frame[] {
  const [frame] = frames;
  if (!frame || frames.length > 1) return frames;
  const [across, down] = [text(options['columnField']) || 'Time', text(options['rowField']) || 'Time'];
  const [columnField, rowField, valueField] = [across, down, text(options['valueField']) || 'Value'].map(
    (name) => fieldNamed(name, frame, frames),
  );
  if (!columnField || !rowField || !valueField) return frames;
  const keys = [...new Set(rowField.values)];
  const columns = [...grouped(rowsOf(frame), (row) => String(columnField.values[row]))];
  checkSize(keys.length, columns.length);
  const empty = EMPTY_CELLS.get(options['emptyValue']) ?? null;
  const fields = columns.map(([name, rows]) => {
    const cells = new Map(rows.map((row) => [rowField.values[row], valueField.values[row]]));
    const values = keys.map((key) => cells.get(key) ?? empty);
    return { name, type: valueField.type, config: valueField.config, values };
  });
  const side: Field = { name: `${down}\\${across}`, type: rowField.type, values: keys };
  return [
    { refId: '', fields: [rowField.isRenamed ? renamed(side, rowField.displayName ?? '') : side, ...fields] },
  ];
}

/**
 * Turns each field into a row, and each row into a field. If the first field holds texts or times, its values
 * name the new fields.
 */
export function transpose(frames: Frame[], options: Json): Frame[] {
  const empty = options['emptyValue'] === 'null' ? null : (EMPTY_CELLS.get(options['emptyValue']) ?? '');
  const written = (value: Value = null) => (value === null ? empty : String(value));
  return frames.map((frame) => {
    const heading = frame.fields.slice(0, 1).find(({ type }) => type === 'string' || type === 'time');
    const body = frame.fields.filter((field) => field !== heading);
    const [type = 'string', ...otherTypes] = new Set(body.map((field) => field.type));
    const isText = type === 'string' || otherTypes.length > 0;
    const rows = rowsOf(frame);
    checkMade(rows.length, 'fields');
    const names: Field = {
      name: text(options['firstFieldName']) || 'Field',
      type: 'string',
      values: body.map((field) => nameOf(field, frame, frames)),
    };
    const turned = rows.map(
      (row): Field => ({
        name: text(options['restFieldsName']) || 'Value',
        type: isText ? 'string' : type,
        labels: heading
          ? { [heading.name]: String(written(heading.values[row]) ?? '') }
          : { row: String(row + 1) },
        values: body.map(({ values }) => (isText ? written(values[row]) : (values[row] ?? null))),
      }),
    );
    return { ...frame, refId: refIdOf('transpose', [frame]), fields: [names, ...turned] };
  });
}

/**
 * Splits the first frame into one frame for each combination of values in the chosen fields. As in Grafana,
 * other frames are dropped.
 */
export function partitionByValues(frames: Frame[], options: Json): Frame[] {
  const [frame] = frames;
  const chosen = new Set(list(options['fields']));
  if (!frame || chosen.size === 0) return frames;
  const keys = frame.fields.filter(
    (field) => chosen.has(nameOf(field, frame, [frame])) || hasRawName(field, chosen),
  );
  if (keys.length === 0) return [frame];
  const groups = keys.reduce(
    (outer, { values }) => outer.flatMap((rows) => [...grouped(rows, (row) => values[row]).values()]),
    [rowsOf(frame)],
  );
  checkMade(groups.length, 'frames');
  const { asLabels, append, withNames, separator1, separator2 } = object(options['naming']);
  const kept = frame.fields.filter((field) => options['keepFields'] === true || !keys.includes(field));
  const ownName = ({ displayName, name }: Field) => displayName ?? name;
  const parts = groups.map((rows): Frame => {
    const pairs = keys.map((key) => [ownName(key), String(key.values[rows[0] ?? 0])] as const);
    const title = pairs
      .map((pair) => (withNames ? pair.join(text(separator1, '=')) : pair[1]))
      .join(text(separator2, ' '));
    const fields = kept.map((field) => ({
      ...field,
      name: ownName(field),
      displayName: undefined,
      heldName: undefined,
      labels: { ...field.labels, ...(asLabels !== false && Object.fromEntries(pairs)) },
    }));
    const name = asLabels !== false ? frame.name : append && frame.name ? `${frame.name} ${title}` : title;
    return withRows({ refId: '', name, fields }, rows);
  });
  // A field's display name would be the same in every part, so the part's name is added to it.
  return parts.map((part) => ({
    ...part,
    fields: part.fields.map((field, at) =>
      kept[at]?.displayName ? renamed({ ...field, name: kept[at].name }, nameOf(field, part, parts)) : field,
    ),
  }));
}
