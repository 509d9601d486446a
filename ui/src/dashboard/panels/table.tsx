// The table panel.

import { useMemo, useState } from 'preact/hooks';
import type { Frame, Json } from '../frame';
import { number, object, objects, text } from '../read';
import { reducerName } from '../reducers';
import { samplesOnly } from '../transformations/samples';
import { type Column, type Context, calculated, columnsOf, isHidden } from './fields';
import { Bar } from './gauges';
import { linksOf } from './links';
import { oldTable } from './old_table';
import { clamp, cutNote, strings } from './options';
import { filled, readable } from './palette';
import { exact, Linked, NoData, Note, type ViewProps } from './parts';
import { compare, SortHeader, type Sorting } from './sorting';
import { joined } from './units';

const PAGE_ROWS = 100;
const MAX_COLUMNS = 60;
const MAX_FRAMES = 500;
/** The calculations that a footer applies to times and texts too. */
const WITHOUT_ARITHMETIC = /^(count|first|last)|(Count|Values)$/;

const cellType = ({ custom }: Column) => {
  const type = text(object(custom['cellOptions'])['type']);
  return type && type !== 'auto' ? type : text(custom['displayMode']);
};

function alignOf({ custom, field }: Column): string {
  const align = text(custom['align']);
  return /^(left|center|right)$/.test(align) ? align : field.type === 'number' ? 'right' : 'left';
}

function Cell({ column, row, context }: { column: Column; row: number; context: Context }) {
  const { theme } = context;
  const shown = column.show(column.field.values[row] ?? null);
  const words = joined(shown);
  const type = words ? cellType(column) : '';
  const content = words && <Linked links={linksOf(column, shown, row, context)}>{words}</Linked>;
  const colours = type.startsWith('color-background')
    ? filled(shown.colour, theme)
    : type === 'color-text' && { color: readable(shown.colour, theme) };
  return (
    <td
      class={colours ? 'dp-coloured' : undefined}
      style={{ textAlign: alignOf(column), ...colours }}
      {...exact(shown.value)}
    >
      {/gauge|basic/.test(type) ? (
        <span class="dp-cell-gauge">
          <Bar {...{ column, shown, theme }} />
          <span>{content}</span>
        </span>
      ) : (
        content
      )}
    </td>
  );
}

/** The calculations below a column. Newer files have them in the field, and older ones in the options. */
function footerOf(column: Column, footer: Json, isFirst: boolean): string[] {
  const own = strings(object(column.custom['footer'])['reducers']);
  if (own.length > 0 || footer['show'] !== true)
    return own.filter((id) => column.field.type === 'number' || WITHOUT_ARITHMETIC.test(id));
  const [reducer = 'sum'] = strings(footer['reducer']);
  if (footer['countRows'] === true && reducer === 'count') return isFirst ? ['countAll'] : [];
  const fields = strings(footer['fields']);
  const isChosen = fields.length === 0 || fields.includes(column.name) || fields.includes(column.field.name);
  return isChosen && column.field.type === 'number' ? [reducer] : [];
}

function Footer({ columns, footer }: { columns: Column[]; footer: Json }) {
  const cells = columns.map((column, at) => ({ column, reducers: footerOf(column, footer, at === 0) }));
  if (cells.every(({ reducers }) => reducers.length === 0)) return null;
  return (
    <tfoot>
      <tr>
        {cells.map(({ column, reducers }, at) => (
          <td key={at} style={{ textAlign: alignOf(column) }}>
            {reducers.map((id) => {
              const shown = calculated(column, id);
              return (
                <div key={id} {...exact(shown.value)}>
                  <span class="faint">{reducerName(id)}</span> {joined(shown)}
                </div>
              );
            })}
          </td>
        ))}
      </tr>
    </tfoot>
  );
}

function prepared({ panel, options, frames, context }: ViewProps) {
  const sampled = frames.map(samplesOnly);
  const tables = (options['transform'] ? oldTable(sampled, options) : sampled).filter(
    ({ fields }) => fields[0]?.values.length,
  );
  return { tables, all: columnsOf(panel, tables, context) };
}

/** The sorting that the file asks for. An old table names the column by its index. */
function sortingOf(options: Json, columns: Column[]): Sorting {
  const [{ displayName, index, desc } = {} as Json] = objects(options['sortBy']);
  const by = number(index) ?? columns.findIndex(({ name }) => name === displayName);
  return { by, isDescending: desc === true };
}

function Pages({ page, rows, turn }: { page: number; rows: number; turn: (page: number) => void }) {
  const last = Math.min(rows, (page + 1) * PAGE_ROWS);
  return (
    <span>
      {page * PAGE_ROWS + 1}–{last} of {rows.toLocaleString('en')}
      <button type="button" aria-label="Previous rows" disabled={page === 0} onClick={() => turn(page - 1)}>
        ‹
      </button>
      <button type="button" aria-label="Next rows" disabled={last === rows} onClick={() => turn(page + 1)}>
        ›
      </button>
    </span>
  );
}

export function Table(view: ViewProps) {
  const { panel, options, frames, context } = view;
  const { tables, all } = useMemo(() => prepared(view), [panel, frames, context]);
  const [chosen, choose] = useState(number(options['frameIndex']) ?? 0);
  const [picked, sort] = useState<Sorting>();
  const [turned, turn] = useState(0);
  const frame = tables[chosen] ?? tables[0];
  const own = all.filter((column) => column.frame === frame);
  const sorting = picked ?? sortingOf(options, own);
  const order = useMemo(() => {
    const values = own[sorting.by]?.field.values;
    const rows = [...(frame?.fields[0]?.values.keys() ?? [])];
    return values
      ? rows.sort((a, b) => compare(values[a] ?? null, values[b] ?? null, sorting.isDescending))
      : rows;
  }, [frame, sorting.by, sorting.isDescending]);
  if (!frame) return <NoData {...view} />;
  const wanted = own.filter((column) => column.custom['hidden'] !== true && !isHidden(column, 'viz'));
  const columns = wanted.slice(0, MAX_COLUMNS);
  const page = Math.min(turned, Math.floor((order.length - 1) / PAGE_ROWS));
  const colouring = own.find(
    (column) =>
      cellType(column) === 'color-background' && object(column.custom['cellOptions'])['applyToRow'] === true,
  );
  const rowStyle = (row: number) =>
    colouring && filled(colouring.show(colouring.field.values[row] ?? null).colour, context.theme);
  const nameOf = (table: Frame) =>
    table.name || all.find((column) => column.frame === table && column.field.type === 'number')?.name;
  return (
    <>
      <div class="dp-table dp-scroll" tabIndex={0}>
        <table>
          <thead class={options['showHeader'] === false ? 'dp-headless' : undefined}>
            <tr>
              {columns.map((column) => {
                const [at, width] = [own.indexOf(column), number(column.custom['width'])];
                const look = { align: alignOf(column), width: width && clamp(width, 20, 800) };
                return <SortHeader key={at} title={column.name} {...{ at, sorting, sort, ...look }} />;
              })}
            </tr>
          </thead>
          <tbody>
            {order.slice(page * PAGE_ROWS, (page + 1) * PAGE_ROWS).map((row) => (
              <tr key={row} class={colouring && 'dp-coloured'} style={rowStyle(row)}>
                {columns.map((column, at) => (
                  <Cell key={at} {...{ column, row, context }} />
                ))}
              </tr>
            ))}
          </tbody>
          <Footer columns={columns} footer={object(options['footer'])} />
        </table>
      </div>
      <div class="dp-controls">
        {tables.length > 1 && (
          <select
            aria-label="Result to show"
            value={tables.indexOf(frame)}
            onChange={(event) => choose(event.currentTarget.selectedIndex)}
          >
            {tables.slice(0, MAX_FRAMES).map((table, at) => (
              <option key={at} value={at}>
                {`${at + 1} of ${tables.length}: ${nameOf(table) ?? table.refId}`}
              </option>
            ))}
          </select>
        )}
        {order.length > PAGE_ROWS && <Pages {...{ page, turn }} rows={order.length} />}
      </div>
      <Note
        text={
          cutNote(columns.length, wanted.length, 'columns') || cutNote(MAX_FRAMES, tables.length, 'results')
        }
      />
    </>
  );
}
