// A panel shows the result of one query as a chart or a table.

import type { ComponentChildren, RefObject } from 'preact';
import { useMemo, useState } from 'preact/hooks';
import type { Labels, Params } from './api';
import { Chart } from './chart';
import { styleColourOf } from './colours';
import { Empty, ErrorMessage, Icon, IconButton, isShortcut, Placeholder, useVisible } from './components';
import { LabelList } from './labels';
import type { Matrix, Row } from './matrix';
import { gridOf, queryRange, useRequest } from './query';
import { differing, shortenedApart, shortName } from './series';
import { type Column, Table } from './table';
import { currentZone, type Span, type TimeRange, timeText } from './time';
import { exactValue, formatValue, type Unit, unitOf } from './units';
import { setParams, toggled, urlOf, useUrlState } from './url_state';
import { useWidth } from './width';

const HEIGHT_PX = 170;
/** The maximum number of series in the legend. The table lists all of them. */
const MAX_NAMED = 8;
/** The maximum number of lines. The remaining series are drawn as a grey band. */
const MAX_LINES = 30;

/** A rounded value, with the exact one as its tooltip. */
function Figure({ value, unit }: { value: number; unit: Unit }) {
  return <span title={exactValue(value)}>{formatValue(value, unit)}</span>;
}

/**
 * Shows the value at the end of the time range. A series that ended earlier shows "ended", so that its last
 * value isn't taken for a current one.
 */
function Last({ row: { last, endedMs }, unit }: { row: Row; unit: Unit }) {
  if (endedMs === undefined) return <Figure value={last} unit={unit} />;
  const when = timeText(endedMs, currentZone());
  return (
    <span class="faint" title={`The last value was ${exactValue(last)} at ${when}`}>
      ended
    </span>
  );
}

/** The table columns with the summary statistics of a series. */
export function seriesColumns(unit: Unit): Column<Row>[] {
  const figure = (title: string, of: (row: Row) => number): Column<Row> => ({
    title,
    cell: (row) => <Figure value={of(row)} unit={unit} />,
    by: of,
    figures: true,
    wide: true,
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
    {
      title: 'Last',
      cell: (row) => <Last row={row} unit={unit} />,
      by: (row) => (row.endedMs === undefined ? row.last : Number.NaN),
      figures: true,
    },
    figure('Lowest', (row) => row.min),
    figure('Mean', (row) => row.mean),
    figure('Highest', (row) => row.max),
  ];
}

function Legend({ matrix, unit, onMore }: { matrix: Matrix; unit: Unit; onMore?: () => void }) {
  const by = differing(matrix.rows.map((row) => row.labels));
  const nameOf = (labels: Labels) => {
    if (by.length > 0) return shortName(labels, by);
    const [only = 'last', ...more] = Object.values(labels);
    return more.length === 0 ? only : 'last';
  };
  const named = matrix.rows.slice(0, MAX_NAMED);
  const names = shortenedApart(
    named.map(({ labels }) => nameOf(labels)),
    () => 40,
  );
  const rest = matrix.rows.length - named.length;
  return (
    <ul class="legend">
      {named.map((row, index) => (
        <li key={index}>
          <i class="swatch" style={{ background: styleColourOf(row.line ?? index) }} />
          <bdi>{names[index]}</bdi>{' '}
          <b>
            <Last row={row} unit={unit} />
          </b>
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

interface PanelProps {
  title: string;
  /** The panel's name in the URL, if that differs from its title. */
  id?: string | undefined;
  query: string;
  time: TimeRange;
  unit?: Unit;
  /** The text to show if the query returns no data. */
  empty?: string;
  with?: Params;
  tenant?: string;
  height?: number;
  threshold?: number;
  markMs?: number;
  onSelect?: (span: Span) => void;
  /** Called with the time that was clicked, in milliseconds. */
  onPick?: (ms: number) => void;
  /** Names for values of the label `instance`, in the order of their colours. */
  instances?: [string, string][] | undefined;
  /** Hides the series that have a different value for one of these labels. */
  like?: Labels;
  noLegend?: boolean;
  /** Shown below the chart once it has loaded. */
  children?: ComponentChildren;
}

/** Replaces the addresses in the `instance` label with node names. */
function renamed(matrix: Matrix, instances: [string, string][]): Matrix {
  const indexes = matrix.rows.map(({ labels }) => instances.findIndex(([url]) => url === labels['instance']));
  if (matrix.rest || indexes.includes(-1)) return matrix;
  const lines = instances.map(([, instance], index) => ({
    values: [],
    nonFinite: [],
    ...matrix.lines[indexes.indexOf(index)],
    labels: { instance },
  }));
  const rows = lines.flatMap(({ labels }, line) => {
    const row = matrix.rows[indexes.indexOf(line)];
    return row ? [{ ...row, labels, line }] : [];
  });
  return { ...matrix, lines, rows };
}

/** Handles the keys T (table) and F (full screen) for the element around a chart. */
export function useChartKeys(frame: RefObject<HTMLElement | null>, onTable: () => void) {
  const [isFull, setFull] = useState(false);
  const full = () => {
    if (document.fullscreenElement) document.exitFullscreen();
    else frame.current?.requestFullscreen?.();
  };
  const onKeyDown = (event: KeyboardEvent) => {
    if (!isShortcut(event)) return;
    if (event.key === 't') {
      // The focused element is about to be removed, and the next T must still reach the frame.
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
  const { params } = useUrlState();
  const { query, time } = props;
  // One point for every two pixels is enough.
  const grid = useMemo(() => gridOf(time, width / 2, 2), [time.fromMs, time.toMs, width]);
  const tenant = props.tenant ?? params.get('tenant') ?? '';
  const key = seen && width > 0 ? JSON.stringify([query, grid, tenant, props.with]) : undefined;
  return useRequest(key, (signal) =>
    queryRange(query, grid, {
      signal,
      max: MAX_LINES,
      selection: { like: props.like },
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
  if (matrix.rows.length === 0) return <Empty>{props.empty ?? 'No data in this time range.'}</Empty>;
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
        zone={time.zone}
        height={isFull ? Math.max(200, innerHeight - 160) : height}
      />
      {!props.noLegend && <Legend matrix={matrix} unit={unit} onMore={onMore} />}
    </>
  );
}

export function Panel(props: PanelProps) {
  const { title, id = title, query, instances, height = HEIGHT_PX } = props;
  const [ref, seen] = useVisible<HTMLElement>();
  const [box, width] = useWidth<HTMLDivElement>();
  const isTable = useUrlState().params.getAll('table').includes(id);
  const flip = () => setParams(toggled('table', id), { replace: true });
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
        {/* A metric's name breaks after an underscore. */}
        <h3 title={title}>{title.split(/(?<=_)/).flatMap((part, at) => [part, <wbr key={at} />])}</h3>
        <IconButton {...other} onClick={flip} />
        <IconButton icon="full" label={isFull ? 'Exit full screen' : 'Full screen'} onClick={full} />
        <a
          class="button plain"
          href={urlOf('explore', { q: query, ...(props.tenant ? { tenant: undefined } : {}) })}
          title="Open in Explore"
          aria-label={`Explore ${title}`}
        >
          <Icon name="open" />
        </a>
      </header>
      <div ref={box} class="body">
        {error && <ErrorMessage error={error} />}
        {!matrix && !error && <Placeholder height={height} />}
        {matrix && <Shown {...{ props, matrix, isTable, isFull }} onMore={flip} />}
      </div>
      {(matrix || error) && props.children}
    </section>
  );
}
