// The result of a query in Explore: a chart and a table of its series.

import { useMemo, useState } from 'preact/hooks';
import { type ApiError, get, type Labels } from '../../api';
import type { Ast } from '../../ast';
import { Chart, type ChartProps } from '../../chart';
import {
  ButtonGroup,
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
import { type Sampling, UNMEASURED } from '../../intervals';
import { LabelList } from '../../labels';
import { Lazy } from '../../lazy';
import { locationOf } from '../../location';
import type { Matrix, Row } from '../../matrix';
import { seriesColumns, useChartKeys } from '../../panel';
import { MAX_LINES, queryRange, useRequest } from '../../query';
import { idOf, type SeriesSelection } from '../../selection';
import { type Column, Table } from '../../table';
import { durationText, type TimeRange, timeText } from '../../time';
import { isTraceMetrics } from '../../trace_metrics';
import { boundUnitOf, count, exactValue, plural, type Unit, unitOf } from '../../units';
import { setParams, toggled, urlOf, useUrlState } from '../../url_state';
import { useWidth } from '../../width';
import { WorldMap } from '../../world_map';
import type { Zone } from '../../zone';
import { AlertLink } from './alert_link';
import { type Choice, keyIn, paramOf, SHAPES, type Shape, STYLES, type Style, UNITS } from './choices';
import { Options } from './options';
import { type Plan, planOf, type Query, usesStep } from './plan';

/** The ways in which a result can be displayed, with the default first. */
function shapesOf({ heat, rows }: Matrix, { only }: SeriesSelection): Shape[] {
  const shapes: Shape[] = ['lines', 'table'];
  if (heat) shapes.splice(only ? 1 : 0, 0, 'heat');
  if (rows.some(({ labels }) => locationOf(labels))) shapes.push('map');
  return shapes;
}

interface QueryStatsProps {
  matrix: Matrix;
  tookMs: number;
  hasLines: boolean;
  filled: string[];
}

function QueryStats({ matrix, tookMs, hasLines, filled }: QueryStatsProps) {
  const { rows, rest, grid } = matrix;
  const drawn = rows.filter(({ line }) => line !== undefined).length;
  const all = plural(rows.length, 'series', 'series');
  return (
    <p class="facts faint">
      {hasLines && drawn < rows.length ? `${count(drawn)} of ${all} drawn` : all}
      {hasLines && rest && ', chosen by highest peak; the grey band covers the rest'}
      {['', `step ${durationText(grid.step * 1e3)}`, ...filled, `${Math.round(tookMs)} ms`].join(' · ')}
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

/**
 * Returns the columns of the table of series. One column has the last value with all its digits, because a
 * finger can't open a tooltip.
 */
function columnsOf(unit: Unit, zone: Zone, isAlone: boolean): Column<Row>[] {
  // A narrow screen has room for only one value column. It shows the exact value if the table is shown
  // without a graph (`isAlone`), and the rounded value otherwise.
  const columns: Column<Row>[] = seriesColumns(unit).map((column, at) =>
    at === 1 ? { ...column, wide: isAlone } : column,
  );
  columns.splice(2, 0, {
    title: 'Exact',
    cell: ({ last, endedMs }) =>
      endedMs === undefined ? exactValue(last) : <span class="faint">last at {timeText(endedMs, zone)}</span>,
    figures: true,
    wide: !isAlone,
  });
  return columns;
}

interface ResultProps {
  queries: Query[];
  /** The query's position in the view. */
  index: number;
  time: TimeRange;
}

interface DrawnProps extends Omit<ResultProps, 'queries'> {
  /** The query, or undefined in a chart of several queries. */
  expression: string | undefined;
  matrix: Matrix;
  shape: Shape;
  style: Style | undefined;
  unit: Unit;
  /** A heatmap's axis has the bounds of buckets, but its table has counts. */
  tableUnit: Unit;
  selection: SeriesSelection;
  isFull: boolean;
}

function Graph({ matrix, expression, index, time, shape, style, unit, selection, isFull }: DrawnProps) {
  const { params } = useUrlState();
  const isHeat = shape === 'heat';
  // Exemplars are shown only for TraceQL, heatmaps, quantiles and averages. Other charts of a histogram show
  // counts, sums or exponents, so an exemplar's value has no place on their axis.
  const isTraced = isTraceMetrics(expression ?? '');
  const hasExemplars =
    expression && !style && (isTraced || isHeat || /histogram_(quantile|avg)/.test(expression));
  const chart: ChartProps = {
    matrix,
    unit,
    heat: isHeat,
    exact: true,
    title: expression ?? 'all queries',
    span: time,
    zone: time.zone,
    height: isFull ? Math.max(320, innerHeight - 240) : 320,
    overlay: (area) =>
      hasExemplars && (
        <Lazy render={(more) => <more.Exemplars {...{ area, matrix, expression, time, isHeat, unit }} />} />
      ),
  };
  if (style) return <Lazy height={320} render={(more) => <more.StyledChart {...{ chart, style }} />} />;
  const isAnalysed = params.has(paramOf('expected', index)) || params.has(paramOf('odd', index));
  if (isHeat || !isAnalysed || !expression || isTraced) return <Chart {...chart} />;
  return (
    <Lazy
      height={320}
      render={(more) => <more.AnalysedChart {...{ chart, expression, index, selection }} />}
    />
  );
}

function Drawn(props: DrawnProps) {
  const { matrix, index, time, shape, unit, tableUnit, selection } = props;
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
  const nonFinite = shape === 'lines' && nonFiniteNote(matrix);
  return (
    <>
      {shape !== 'table' && <Graph {...props} />}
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
        columns={columnsOf(tableUnit, time.zone, shape === 'table')}
        rows={matrix.rows}
        onRow={pick}
        isMarked={(row) => row === alone}
        maxHeight={shape === 'table' ? 716 : 376}
      />
    </>
  );
}

/**
 * Returns the labels of the series that is shown alone. If no series is shown alone, returns the labels that
 * all series share.
 */
function sharedLabels({ rows }: Matrix, { only }: SeriesSelection): Labels {
  const shown = only ? rows.filter(({ labels }) => idOf(labels) === only) : rows;
  const isShared = ([name, value]: [string, string]) => shown.every(({ labels }) => labels[name] === value);
  return Object.fromEntries(Object.entries(shown[0]?.labels ?? {}).filter(isShared));
}

function QueryError({ error }: { error: ApiError & { query?: Query } }) {
  if (error.kind !== 'bad_data') return <ErrorMessage error={error} />;
  return (
    <div class="note bad" role="alert">
      <StatusIcon state="bad" />
      <div>
        {error.query?.tag && <b>Query {error.query.tag}: </b>}
        <ParseError message={error.message} expression={error.query?.text ?? ''} />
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

/** Measures the series of the PromQL queries. `draft` has the same queries with the default intervals filled in. */
async function measured(typed: Query[], draft: Plan, time: TimeRange): Promise<Sampling> {
  if (!typed.some(usesStep)) return UNMEASURED;
  const all = typed.map((query, at) => ({
    id: query.text,
    expr: draft.queries[at]?.text ?? '',
    usesStep: usesStep(query),
  }));
  const { samplingOf } = await import('../../more');
  return samplingOf(
    all.filter(({ expr }) => !isTraceMetrics(expr)),
    time,
  );
}

function useResult(
  typed: Query[],
  time: TimeRange,
  width: number,
  step: string | undefined,
  selection: SeriesSelection,
) {
  const { params } = useUrlState();
  const read = params.get('read') ?? undefined;
  const [sampling, setSampling] = useState(UNMEASURED);
  const planWith = (known: Sampling) => planOf(typed, time, width, step, known);
  const draft = planWith(UNMEASURED);
  // Only the values of drawn series are kept, so a new selection needs a new request.
  const asked = [typed, draft.queries, draft.grid, draft.step, params.get('tenant'), read, selection];
  const loaded = useRequest(width > 0 ? JSON.stringify(asked) : undefined, async (signal) => {
    const found = await measured(typed, draft, time);
    signal.throwIfAborted();
    setSampling(found);
    const plan = planWith(found);
    const { queries, grid } = plan;
    const begun = performance.now();
    const max = Math.ceil(MAX_LINES / queries.length);
    const parts = await Promise.all(
      queries.map(({ text, tag }) =>
        queryRange(text, grid, { signal, with: { read }, selection, max, tag }).catch((error) => {
          throw Object.assign(error, { query: { text, tag } });
        }),
      ),
    );
    const tookMs = performance.now() - begun;
    const units = new Set(
      parts.flatMap((part, at) => (part.rows.length > 0 ? [unitOf(queries[at]?.text ?? '', part)] : [])),
    );
    const [guessed = 'plain'] = units.size === 1 ? units : [];
    const matrix =
      parts.length === 1 && parts[0] ? parts[0] : (await import('../../more')).merged(parts, plan);
    return { matrix, guessed, tookMs, isFiltered: !!selection.filter };
  });
  return { ...loaded, plan: planWith(sampling) };
}

async function isRangeVector(query: string, signal: AbortSignal): Promise<boolean> {
  let node = await get<Ast>('parse_query', { query }, { signal }).catch(() => undefined);
  while (node?.type === 'parenExpr') node = node.expr;
  return node?.type === 'matrixSelector' || node?.type === 'subquery';
}

export function Result({ queries, index, time }: ResultProps) {
  const { params } = useUrlState();
  const chosen = (choice: Choice) => params.get(paramOf(choice, index)) ?? undefined;
  const [box, width] = useWidth<HTMLDivElement>();
  const selection: SeriesSelection = {
    only: chosen('only'),
    without: params.getAll(paramOf('without', index)),
    filter: chosen('filter') ?? '',
  };
  const { data, error, loading, plan } = useResult(queries, time, width, chosen('step'), selection);
  // The analyses and the explanation are offered only for a single query, whose series have no added `query`
  // label.
  const expression = queries[0]?.tag ? undefined : plan.queries[0]?.text;
  const isPromQl = !!expression && !isTraceMetrics(expression);
  const shapes = useMemo(() => (data ? shapesOf(data.matrix, selection) : []), [data]);
  const shape = shapes.find((one) => one === chosen('shape')) ?? shapes[0] ?? 'lines';
  const showAs = (next: Shape | undefined) =>
    setParams({ [paramOf('shape', index)]: next }, { replace: true });
  const { isFull, full, keys } = useChartKeys(box, () => showAs(shape === 'table' ? undefined : 'table'));
  const style = shape === 'lines' ? keyIn(STYLES, chosen('style')) : undefined;
  const guessed = shape === 'heat' ? boundUnitOf(plan.queries[0]?.text ?? '') : (data?.guessed ?? 'plain');
  const unit = keyIn(UNITS, chosen('unit')) ?? guessed;
  const at = chosen('at') ?? new Date(time.toMs).toISOString();
  const found = data?.matrix.rows.length ?? 0;
  // A range query fails if its expression is a range vector. Ask the node's parser whether that was the cause
  // of this error.
  const refusal = expression && error?.kind === 'bad_data' ? error.message : undefined;
  const { data: isRange } = useRequest(refusal, (signal) => isRangeVector(expression ?? '', signal));
  const isRaw = expression && refusal && isRange;
  const isUndecided = refusal !== undefined && isRange === undefined;
  return (
    <div ref={box} class={`result ${loading || isUndecided ? 'loading' : ''}`} {...keys}>
      {isRaw ? (
        <Lazy height={320} render={(more) => <more.RawSamples {...{ expression, index, time }} />} />
      ) : (
        error && !isUndecided && <QueryError error={error} />
      )}
      {plan.unfilled && (error || (data && found === 0)) && (
        <Notes notes={[`Explore doesn’t fill in ${plan.unfilled}. Replace it with a value.`]} />
      )}
      {!data && !error && <Placeholder height={320} />}
      {data && !error && (
        <>
          <Notes notes={[...plan.notes, ...data.matrix.notes]} />
          {(found > 0 || data.isFiltered) && (
            <div class="controls">
              <ButtonGroup options={shapes} chosen={shape} onChoice={showAs} titleOf={(one) => SHAPES[one]} />
              {shape === 'lines' && isPromQl && !style && (
                <>
                  <Toggle param={paramOf('expected', index)}>Expected range</Toggle>
                  <Toggle param={paramOf('odd', index)}>Find the odd one out</Toggle>
                </>
              )}
              <QueryStats
                matrix={data.matrix}
                tookMs={data.tookMs}
                hasLines={shape === 'lines'}
                filled={plan.filled}
              />
              <Search param={paramOf('filter', index)} label="Filter series" />
              <IconButton icon="full" label={isFull ? 'Exit full screen' : 'Full screen'} onClick={full} />
            </div>
          )}
        </>
      )}
      {/* The step may be the reason for an error or an empty result, so it must stay within reach. */}
      {!isRaw && ((found > 0 && !error) || (!!(data || error) && chosen('step') !== undefined)) && (
        <Options
          {...{ queries, plan, index, shape, style, unit, selection }}
          alertable={isPromQl && found > 0 && !error ? expression : undefined}
          hasNames={!!data?.matrix.rows.some(({ labels }) => labels['__name__'])}
        />
      )}
      {data &&
        !error &&
        (found > 0 ? (
          <Drawn
            matrix={data.matrix}
            tableUnit={shape === 'heat' ? data.guessed : unit}
            {...{ expression, index, time, shape, style, unit, selection, isFull }}
          />
        ) : data.isFiltered ? (
          <Empty>No series match this filter.</Empty>
        ) : plan.unfilled ? (
          <Empty>No data.</Empty>
        ) : expression && !isPromQl ? (
          <Empty>No spans match in this time range. Try a longer range or fewer conditions.</Empty>
        ) : (
          <Empty>
            No data in this time range. Try a longer range, or browse the available{' '}
            <a href={urlOf('metrics-browser')}>metrics</a>.
          </Empty>
        ))}
      {data && !error && expression && isPromQl && (
        <>
          <p class="related-links">
            {found > 0 ? (
              <a href={urlOf('changes', { q: expression, from: time.from, at })}>What changed with it?</a>
            ) : (
              // Offer an alert even for an empty result, because the condition of an alert returns nothing
              // while all is well.
              <AlertLink query={expression} />
            )}
            {/* An alert that began after the last step has no point yet, but its query names its service. */}
            <Lazy
              render={(more) => (
                <more.RelatedLinks
                  labels={sharedLabels(data.matrix, selection)}
                  query={expression}
                  span={time}
                />
              )}
            />
          </p>
          <Explanation expression={expression} time={time} />
        </>
      )}
    </div>
  );
}
