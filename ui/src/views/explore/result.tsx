// The result of a query in Explore: a chart and a table of its series.

import { useMemo, useState } from 'preact/hooks';
import type { ApiError } from '../../api';
import { Chart, type ChartProps, useWidth } from '../../chart';
import {
  Empty,
  ErrorMessage,
  IconButton,
  Notes,
  Placeholder,
  Search,
  StatusIcon,
  Toggle,
} from '../../components';
import { ParseError } from '../../expression';
import { LabelList } from '../../labels';
import { Lazy } from '../../lazy';
import { locationOf } from '../../location';
import type { Matrix, Row } from '../../matrix';
import { Staleness, seriesColumns, useChartKeys } from '../../panel';
import { gridOf, LOCAL, queryRange, useRequest } from '../../query';
import { idOf, type SeriesSelection } from '../../selection';
import { Table } from '../../table';
import { durationText, type TimeRange } from '../../time';
import { boundUnitOf, count, plural, unitOf } from '../../units';
import { setParams, toggled, urlOf, useUrlState } from '../../url_state';
import { WorldMap } from '../../world_map';
import { paramOf } from './choices';

const SHAPES = { heat: 'Heatmap', lines: 'Graph', table: 'Table', map: 'Map' };
type Shape = keyof typeof SHAPES;

/** The ways in which a result can be displayed, with the default first. */
function shapesOf({ heat, rows }: Matrix, { only }: SeriesSelection): Shape[] {
  const shapes: Shape[] = ['lines', 'table'];
  if (heat) shapes.splice(only ? 1 : 0, 0, 'heat');
  if (rows.some(({ labels }) => locationOf(labels))) shapes.push('map');
  return shapes;
}

function QueryStats({ matrix, tookMs, hasLines }: { matrix: Matrix; tookMs: number; hasLines: boolean }) {
  const { rows, rest, grid } = matrix;
  const drawn = rows.filter(({ line }) => line !== undefined).length;
  const all = plural(rows.length, 'series', 'series');
  return (
    <p class="facts faint">
      {hasLines && drawn < rows.length ? `${count(drawn)} of ${all} drawn` : all}
      {hasLines && rest && ', chosen by highest peak; the grey band covers the rest'}
      {` · step ${durationText(grid.step * 1e3)} · ${Math.round(tookMs)} ms`}
    </p>
  );
}

function nonFiniteNote(matrix: Matrix): string | undefined {
  const nonFinite = matrix.lines.flatMap((line) => line.nonFinite);
  if (nonFinite.length === 0) return undefined;
  const kinds = new Set(nonFinite.map(({ value }) => value));
  const signs = [kinds.has('NaN') && '× NaN', kinds.has('+Inf') && '▲ +Inf', kinds.has('-Inf') && '▼ −Inf'];
  return `Some values are not finite: ${signs.filter(Boolean).join(', ')}.`;
}

interface ResultProps {
  expression: string;
  /** The query's position in the view. */
  index: number;
  time: TimeRange;
}

interface DrawnProps extends ResultProps {
  matrix: Matrix;
  shape: Shape;
  selection: SeriesSelection;
  isFull: boolean;
}

function Drawn({ matrix, expression, index, time, shape, selection, isFull }: DrawnProps) {
  const { params } = useUrlState();
  const unit = unitOf(expression, matrix);
  if (shape === 'map') return <WorldMap rows={matrix.rows} unit={unit} param={paramOf('sight', index)} />;
  const [only, without] = [paramOf('only', index), paramOf('without', index)];
  const all = { [only]: undefined, [without]: undefined };
  // A click shows only this series, and Ctrl-click hides it.
  const pick = (row: Row, event: MouseEvent | KeyboardEvent) => {
    // The user is selecting text, not clicking the row.
    if (event.type === 'click' && getSelection()?.toString()) return;
    const id = idOf(row.labels);
    if (event.ctrlKey || event.metaKey) setParams({ ...all, ...toggled(without, id) });
    else setParams({ ...all, [only]: selection.only === id ? undefined : id });
  };
  const alone = selection.only
    ? matrix.rows.find(({ labels }) => idOf(labels) === selection.only)
    : undefined;
  const isHeat = shape === 'heat';
  // Other charts of a histogram show counts, so an exemplar's value has no place on their axis.
  const hasExemplars = isHeat || /histogram_(quantile|avg)/.test(expression);
  const nonFinite = shape === 'lines' && nonFiniteNote(matrix);
  const chart: ChartProps = {
    matrix,
    heat: isHeat,
    unit: isHeat ? boundUnitOf(expression) : unit,
    title: expression,
    span: time,
    utc: time.utc,
    height: isFull ? Math.max(320, innerHeight - 200) : 320,
    overlay: (plot) =>
      hasExemplars && (
        <Lazy render={(more) => <more.Exemplars {...{ plot, matrix, expression, time, isHeat }} />} />
      ),
  };
  const isAnalysed = params.has(paramOf('expected', index)) || params.has(paramOf('odd', index));
  return (
    <>
      {shape === 'lines' && isAnalysed ? (
        <Lazy
          height={320}
          render={(more) => <more.AnalysedChart {...{ chart, expression, index, selection }} />}
        />
      ) : (
        shape !== 'table' && <Chart {...chart} />
      )}
      {nonFinite && <p class="help faint">{nonFinite}</p>}
      {(selection.only || !!selection.without?.length) && (
        <p class="only">
          {alone && <LabelList labels={alone.labels} max={5_000} />}{' '}
          <button type="button" onClick={() => setParams(all)}>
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

function QueryError({ error, expression }: { error: ApiError; expression: string }) {
  const isLocal = useUrlState().params.get('read') === LOCAL.read;
  if (error.kind !== 'bad_data') {
    return (
      <ErrorMessage error={error}>
        {error.status === 503 && !isLocal && (
          <button type="button" onClick={() => setParams(LOCAL)}>
            Query local data
          </button>
        )}
      </ErrorMessage>
    );
  }
  return (
    <div class="note bad" role="alert">
      <StatusIcon state="bad" />
      <div>
        <ParseError message={error.message} expression={expression} />
      </div>
    </div>
  );
}

function Explanation({ expression, time }: { expression: string; time: TimeRange }) {
  const [open, setOpen] = useState(false);
  return (
    <details class="tree" onToggle={(event) => setOpen(event.currentTarget.open)}>
      <summary>Explain query</summary>
      {open && <Lazy render={(more) => <more.Explain {...{ expression, time }} />} />}
    </details>
  );
}

export function Result({ expression, index, time }: ResultProps) {
  const { params } = useUrlState();
  const [box, width] = useWidth<HTMLDivElement>();
  const grid = gridOf(time, width);
  const selection: SeriesSelection = {
    only: params.get(paramOf('only', index)) ?? undefined,
    without: params.getAll(paramOf('without', index)),
    filter: params.get(paramOf('filter', index)) ?? '',
  };
  const read = params.get('read') ?? undefined;
  // Only the values of drawn series are kept, so a new selection needs a new request.
  const key =
    width > 0 ? JSON.stringify([expression, grid, params.get('tenant'), read, selection]) : undefined;
  const { data, error, loading } = useRequest(key, async (signal) => {
    const begun = performance.now();
    const matrix = await queryRange(expression, grid, { signal, with: { read }, selection });
    return { matrix, tookMs: performance.now() - begun, isFiltered: !!selection.filter };
  });
  const shapes = useMemo(() => (data ? shapesOf(data.matrix, selection) : []), [data]);
  const shape = shapes.find((one) => one === params.get(paramOf('shape', index))) ?? shapes[0] ?? 'lines';
  const showAs = (next: Shape | undefined) =>
    setParams({ [paramOf('shape', index)]: next }, { replace: true });
  const { isFull, full, keys } = useChartKeys(box, () => showAs(shape === 'table' ? undefined : 'table'));
  const at = params.get(paramOf('at', index)) ?? new Date(time.toMs).toISOString();
  const found = data?.matrix.rows.length ?? 0;
  return (
    <div ref={box} class={`result ${loading ? 'loading' : ''}`} {...keys}>
      {error && <QueryError error={error} expression={expression} />}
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
              {shape === 'lines' && (
                <>
                  <Toggle param={paramOf('expected', index)}>Expected range</Toggle>
                  <Toggle param={paramOf('odd', index)}>Find the odd one out</Toggle>
                </>
              )}
              <QueryStats matrix={data.matrix} tookMs={data.tookMs} hasLines={shape === 'lines'} />
              <Search param={paramOf('filter', index)} label="Filter series" />
              <IconButton icon="full" label={isFull ? 'Exit full screen' : 'Full screen'} onClick={full} />
            </div>
          )}
          {found > 0 ? (
            <Drawn matrix={data.matrix} {...{ expression, index, time, shape, selection, isFull }} />
          ) : data.isFiltered ? (
            <Empty>No series match this filter.</Empty>
          ) : (
            <Empty>
              No data in this time range. Try a longer range, or browse the available{' '}
              <a href={urlOf('metrics-browser')}>metrics</a>.
            </Empty>
          )}
          <Staleness matrix={data.matrix} />
          {found > 0 && (
            <p>
              <a href={urlOf('changes', { q: expression, from: time.from, at })}>What changed with it?</a>
            </p>
          )}
          <Explanation expression={expression} time={time} />
        </>
      )}
    </div>
  );
}
