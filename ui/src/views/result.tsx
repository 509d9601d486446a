// The answer to a query: a chart, and each series in numbers.

import { useMemo } from 'preact/hooks';
import type { ApiError } from '../api';
import { Chart, useWidth } from '../chart';
import { Mistake } from '../expression';
import { locationOf, WorldMap } from '../located';
import type { Matrix, Row } from '../matrix';
import { LabelList } from '../names';
import { Staleness, seriesColumns, useChartKeys } from '../panel';
import { Empty, IconButton, Placeholder, Problem, Search, Sign } from '../parts';
import { idOf, type Picked } from '../picked';
import { addressOf, change, toggled, usePlace } from '../place';
import { gridOf, LOCAL, queryRange, useAnswer } from '../query';
import { Table } from '../table';
import { durationText, type TimeRange } from '../time';
import { boundUnitOf, count, many, unitOf } from '../units';
import { Tree } from './tree';

const SHAPES = { heat: 'Heatmap', lines: 'Lines', table: 'Table', map: 'Map' };
type Shape = keyof typeof SHAPES;

/** What the address keeps for each query: `shape` for the first, `shape2` for the second. */
export const CHOICES = ['shape', 'only', 'without', 'filter', 'sight'] as const;
export const paramOf = (choice: (typeof CHOICES)[number], place: number) =>
  place === 0 ? choice : `${choice}${place + 1}`;

/** How an answer can be shown, the best way first. */
function shapesOf({ heat, rows }: Matrix, { only }: Picked): Shape[] {
  const shapes: Shape[] = ['lines', 'table'];
  if (heat) shapes.splice(only ? 1 : 0, 0, 'heat');
  if (rows.some(({ labels }) => locationOf(labels))) shapes.push('map');
  return shapes;
}

function Facts({ matrix, tookMs, hasLines }: { matrix: Matrix; tookMs: number; hasLines: boolean }) {
  const { rows, rest, grid } = matrix;
  const drawn = rows.filter(({ line }) => line !== undefined).length;
  const all = many(rows.length, 'series', 'series');
  return (
    <p class="facts faint">
      {hasLines && drawn < rows.length ? `${count(drawn)} of ${all} drawn` : all}
      {hasLines && rest && ', those with the highest peaks; the others are the grey band'}
      {` · a value every ${durationText(grid.step * 1e3)} · ${Math.round(tookMs)} ms`}
    </p>
  );
}

function Notes({ notes }: { notes: string[] }) {
  if (notes.length === 0) return null;
  return (
    <div class="note warn">
      <Sign state="warn" />
      <ul>
        {notes.map((note) => (
          <li key={note}>{note}</li>
        ))}
      </ul>
    </div>
  );
}

function oddNote(matrix: Matrix): string | undefined {
  const odd = matrix.lines.flatMap((line) => line.odd);
  if (odd.length === 0) return undefined;
  const kinds = new Set(odd.map(({ value }) => value));
  const signs = [kinds.has('NaN') && '× NaN', kinds.has('+Inf') && '▲ +Inf', kinds.has('-Inf') && '▼ −Inf'];
  return `Some values are no numbers: ${signs.filter(Boolean).join(', ')}.`;
}

interface ResultProps {
  expression: string;
  /** Among the queries of the view. */
  place: number;
  time: TimeRange;
}

interface DrawnProps extends ResultProps {
  matrix: Matrix;
  shape: Shape;
  picked: Picked;
  isFull: boolean;
}

function Drawn({ matrix, expression, place, time, shape, picked, isFull }: DrawnProps) {
  const unit = unitOf(expression, matrix);
  if (shape === 'map') return <WorldMap rows={matrix.rows} unit={unit} param={paramOf('sight', place)} />;
  const [only, without] = [paramOf('only', place), paramOf('without', place)];
  const all = { [only]: undefined, [without]: undefined };
  // A click shows a series alone, with Ctrl it takes one away.
  const pick = (row: Row, event: MouseEvent | KeyboardEvent) => {
    // Who marks text wants to copy it.
    if (event.type === 'click' && getSelection()?.toString()) return;
    const id = idOf(row.labels);
    if (event.ctrlKey || event.metaKey) change({ ...all, ...toggled(without, id) });
    else change({ ...all, [only]: picked.only === id ? undefined : id });
  };
  const alone = picked.only ? matrix.rows.find(({ labels }) => idOf(labels) === picked.only) : undefined;
  const odd = shape === 'lines' && oddNote(matrix);
  return (
    <>
      {shape !== 'table' && (
        <Chart
          matrix={matrix}
          heat={shape === 'heat'}
          unit={shape === 'heat' ? boundUnitOf(expression) : unit}
          title={expression}
          span={time}
          utc={time.utc}
          height={isFull ? Math.max(320, innerHeight - 200) : 320}
        />
      )}
      {odd && <p class="help faint">{odd}</p>}
      {(picked.only || !!picked.without?.length) && (
        <p class="only">
          {alone && <LabelList labels={alone.labels} most={5_000} />}{' '}
          <button type="button" onClick={() => change(all)}>
            Show all
          </button>
        </p>
      )}
      <Table
        caption="Series"
        columns={seriesColumns(unit)}
        rows={matrix.rows}
        onRow={pick}
        isMarked={(row) => row === alone}
        maxHeight={shape === 'table' ? 716 : 376}
      />
    </>
  );
}

function Refusal({ error, expression }: { error: ApiError; expression: string }) {
  const isLocal = usePlace().params.get('read') === LOCAL.read;
  if (error.kind !== 'bad_data') {
    return (
      <Problem error={error}>
        {error.status === 503 && !isLocal && (
          <button type="button" onClick={() => change(LOCAL)}>
            Show what this node has
          </button>
        )}
      </Problem>
    );
  }
  return (
    <div class="note bad" role="alert">
      <Sign state="bad" />
      <div>
        <Mistake message={error.message} expression={expression} />
      </div>
    </div>
  );
}

export function Result({ expression, place, time }: ResultProps) {
  const { params } = usePlace();
  const [box, width] = useWidth<HTMLDivElement>();
  const grid = gridOf(time, width);
  const picked: Picked = {
    only: params.get(paramOf('only', place)) ?? undefined,
    without: params.getAll(paramOf('without', place)),
    filter: params.get(paramOf('filter', place)) ?? '',
  };
  const read = params.get('read') ?? undefined;
  // Only values that are drawn are kept, so another pick is another question.
  const key = width > 0 ? JSON.stringify([expression, grid, params.get('tenant'), read, picked]) : undefined;
  const { data, error, loading } = useAnswer(key, async (signal) => {
    const begun = performance.now();
    const matrix = await queryRange(expression, grid, { signal, with: { read }, picked });
    return { matrix, tookMs: performance.now() - begun, isFiltered: !!picked.filter };
  });
  const shapes = useMemo(() => (data ? shapesOf(data.matrix, picked) : []), [data]);
  const shape = shapes.find((one) => one === params.get(paramOf('shape', place))) ?? shapes[0] ?? 'lines';
  const showAs = (next: Shape | undefined) => change({ [paramOf('shape', place)]: next }, { replace: true });
  const { isFull, full, keys } = useChartKeys(box, () => showAs(shape === 'table' ? undefined : 'table'));
  const found = data?.matrix.rows.length ?? 0;
  return (
    <div ref={box} class={`result ${loading ? 'loading' : ''}`} {...keys}>
      {error && <Refusal error={error} expression={expression} />}
      {!data && !error && <Placeholder height={320} />}
      {data && !error && (
        <>
          <Notes notes={data.matrix.notes} />
          {(found > 0 || data.isFiltered) && (
            <div class="controls">
              <div class="choice">
                {shapes.map((one) => (
                  <button key={one} type="button" aria-pressed={one === shape} onClick={() => showAs(one)}>
                    {SHAPES[one]}
                  </button>
                ))}
              </div>
              <Facts matrix={data.matrix} tookMs={data.tookMs} hasLines={shape === 'lines'} />
              <Search param={paramOf('filter', place)} label="Filter series" />
              <IconButton icon="full" label={isFull ? 'Leave full size' : 'Full size'} onClick={full} />
            </div>
          )}
          {found > 0 ? (
            <Drawn matrix={data.matrix} {...{ expression, place, time, shape, picked, isFull }} />
          ) : data.isFiltered ? (
            <Empty>No series has this text in its labels.</Empty>
          ) : (
            <Empty>
              Nothing matches in this time. Look at a longer one, or see under{' '}
              <a href={addressOf('metrics-browser')}>Metrics</a> which there are.
            </Empty>
          )}
          <Staleness matrix={data.matrix} />
          <Tree expression={expression} time={time} />
        </>
      )}
    </div>
  );
}
