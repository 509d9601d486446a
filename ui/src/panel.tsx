// A question, drawn: chart or table, with a way to see more of it.

import type { ComponentChildren, RefObject } from 'preact';
import { useMemo, useState } from 'preact/hooks';
import type { Labels, Params } from './api';
import { Chart, useWidth } from './chart';
import { styleColourOf } from './colours';
import type { Matrix, Row } from './matrix';
import { LabelList } from './names';
import { Empty, Icon, IconButton, isShortcut, Placeholder, Problem, Sign, useSeen } from './parts';
import { addressOf, change, toggled, usePlace } from './place';
import { gridOf, queryRange, useAnswer } from './query';
import { differing, shortened, shortName } from './series';
import { type Column, Table } from './table';
import type { Span, TimeRange } from './time';
import { show, type Unit, unitOf } from './units';

const HEIGHT_PX = 170;
/** Series named under a chart; the table has all. */
const MOST_NAMED = 8;
/** In so small a chart; the others are the grey band. */
const MOST_LINES = 30;

/** Columns of series in numbers. */
export function seriesColumns(unit: Unit): Column<Row>[] {
  const figure = (title: string, of: (row: Row) => number, wide = false): Column<Row> => ({
    title,
    cell: (row) => show(of(row), unit),
    by: of,
    figures: true,
    wide,
  });
  return [
    {
      title: 'Series',
      cell: (row) => (
        <span class="series">
          <i
            class="swatch"
            style={{ background: row.line === undefined ? 'var(--band)' : styleColourOf(row.line) }}
          />
          <LabelList labels={row.labels} />
        </span>
      ),
    },
    figure('Last', (row) => row.last),
    figure('Lowest', (row) => row.min, true),
    figure('Mean', (row) => row.mean, true),
    figure('Highest', (row) => row.max, true),
  ];
}

export function Legend({ matrix, unit, onMore }: { matrix: Matrix; unit: Unit; onMore?: () => void }) {
  const by = differing(matrix.rows.map((row) => row.labels));
  const nameOf = (labels: Labels) => {
    if (by.length > 0) return shortName(labels, by);
    const [only = 'last', ...more] = Object.values(labels);
    return more.length === 0 ? only : 'last';
  };
  const named = matrix.rows.slice(0, MOST_NAMED);
  const rest = matrix.rows.length - named.length;
  return (
    <ul class="legend">
      {named.map((row, place) => (
        <li key={place}>
          <i class="swatch" style={{ background: styleColourOf(row.line ?? place) }} />
          <bdi>{shortened(nameOf(row.labels), 40)}</bdi> <b>{show(row.last, unit)}</b>
        </li>
      ))}
      {rest > 0 && (
        <li>
          <button type="button" class="link" onClick={onMore}>
            and {rest} more
          </button>
        </li>
      )}
    </ul>
  );
}

export interface PanelProps {
  title: string;
  query: string;
  time: TimeRange;
  unit?: Unit;
  /** Why there may be nothing. */
  empty?: string;
  with?: Params;
  tenant?: string;
  height?: number;
  threshold?: number;
  markMs?: number;
  onSelect?: (span: Span) => void;
  /** A click on a moment, in milliseconds. */
  onPick?: (ms: number) => void;
  /** Names for values of the label `instance`, in the order of their colours. */
  instances?: [string, string][] | undefined;
  /** Only series that agree with these labels. */
  like?: Labels;
  /** Without a legend. */
  quiet?: boolean;
  /** Below the chart, once that is there. */
  children?: ComponentChildren;
}

/** With names in place of addresses. */
function renamed(matrix: Matrix, instances: [string, string][]): Matrix {
  const places = matrix.rows.map(({ labels }) =>
    instances.findIndex(([address]) => address === labels['instance']),
  );
  if (matrix.rest || places.includes(-1)) return matrix;
  const lines = instances.map(([, instance], place) => ({
    values: [],
    odd: [],
    ...matrix.lines[places.indexOf(place)],
    labels: { instance },
  }));
  const rows = lines.flatMap(({ labels }, line) => {
    const row = matrix.rows[places.indexOf(line)];
    return row ? [{ ...row, labels, line }] : [];
  });
  return { ...matrix, lines, rows };
}

/** A follower hears of its leader more often than this. */
const STALE_MS = 5_000;

export function Staleness({ matrix: { staleMs = 0 } }: { matrix: Matrix }) {
  if (staleMs < STALE_MS) return null;
  return (
    <p class="help faint">
      <Sign state="warn" /> What this node has: the last {show(Math.round(staleMs / 1e3), 'seconds')} may be
      missing.
    </p>
  );
}

/** The keys T and F for the element around a chart. */
export function useChartKeys(frame: RefObject<HTMLElement | null>, onTable: () => void) {
  const [isFull, setFull] = useState(false);
  const full = () => {
    if (document.fullscreenElement) document.exitFullscreen();
    else frame.current?.requestFullscreen?.();
  };
  const onKeyDown = (event: KeyboardEvent) => {
    if (!isShortcut(event)) return;
    if (event.key === 't') {
      // What has the focus goes away, and the next T must still arrive.
      frame.current?.focus();
      onTable();
    } else if (event.key === 'f') full();
    else return;
    event.preventDefault();
  };
  const onFullscreenChange = () => setFull(document.fullscreenElement === frame.current);
  return { isFull, full, keys: { tabIndex: -1, onKeyDown, onFullscreenChange } };
}

function usePanelMatrix(props: PanelProps, width: number, seen: boolean) {
  const { params } = usePlace();
  const { query, time } = props;
  // More than a point for two pixels isn't seen.
  const grid = useMemo(() => gridOf(time, width / 2, 5), [time.fromMs, time.toMs, width]);
  const tenant = props.tenant ?? params.get('tenant') ?? '';
  const key = seen && width > 0 ? JSON.stringify([query, grid, tenant, props.with]) : undefined;
  return useAnswer(key, (signal) =>
    queryRange(query, grid, {
      signal,
      most: MOST_LINES,
      picked: { like: props.like },
      with: props.with ?? {},
      ...(tenant ? { tenant } : {}),
    }),
  );
}

interface ShownProps {
  props: PanelProps;
  matrix: Matrix;
  isTable: boolean;
  isFull: boolean;
  onMore: () => void;
}

function Shown({ props, matrix, isTable, isFull, onMore }: ShownProps) {
  const { title, time, height = HEIGHT_PX, threshold, markMs, onSelect, onPick } = props;
  const unit = props.unit ?? unitOf(props.query, matrix);
  if (matrix.rows.length === 0) return <Empty>{props.empty ?? 'No data in this time.'}</Empty>;
  if (isTable) {
    const maxHeight = isFull ? innerHeight - 100 : height + 60;
    const columns = seriesColumns(unit);
    return <Table caption={`${title}, as a table`} rows={matrix.rows} {...{ columns, maxHeight }} />;
  }
  return (
    <>
      <Chart
        {...{ matrix, unit, title, threshold, markMs, onSelect, onPick }}
        span={time}
        utc={time.utc}
        height={isFull ? Math.max(200, innerHeight - 160) : height}
      />
      {!props.quiet && <Legend matrix={matrix} unit={unit} onMore={onMore} />}
    </>
  );
}

export function Panel(props: PanelProps) {
  const { title, query, instances, height = HEIGHT_PX } = props;
  const [ref, seen] = useSeen<HTMLElement>();
  const [box, width] = useWidth<HTMLDivElement>();
  const isTable = usePlace().params.getAll('table').includes(title);
  const flip = () => change(toggled('table', title), { replace: true });
  const { isFull, full, keys } = useChartKeys(ref, flip);
  const { data, error, loading } = usePanelMatrix(props, width, seen);
  const matrix = useMemo(
    () => (data && instances ? renamed(data, instances) : data),
    [data, String(instances)],
  );
  const other = isTable
    ? ({ icon: 'chart', label: 'Show as chart' } as const)
    : ({ icon: 'table', label: 'Show as table' } as const);
  return (
    <section class={`panel ${loading ? 'loading' : ''}`} aria-label={title} ref={ref} {...keys}>
      <header>
        <h3 title={title}>{title}</h3>
        <IconButton {...other} onClick={flip} />
        <IconButton icon="full" label={isFull ? 'Leave full size' : 'Full size'} onClick={full} />
        <a
          class="button plain"
          href={addressOf('explore', { q: query, ...(props.tenant ? { tenant: undefined } : {}) })}
          title="Explore"
          aria-label={`Explore ${title}`}
        >
          <Icon name="open" />
        </a>
      </header>
      <div ref={box} class="body">
        {error && <Problem error={error} />}
        {!matrix && !error && <Placeholder height={height} />}
        {matrix && <Shown {...{ props, matrix, isTable, isFull }} onMore={flip} />}
        {matrix && <Staleness matrix={matrix} />}
      </div>
      {(matrix || error) && props.children}
    </section>
  );
}
