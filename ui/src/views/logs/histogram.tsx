// The number of lines over time, by level. Dragging across it, or a click on a bar, narrows the time range.

import { useMemo, useRef } from 'preact/hooks';
import { variable } from '../../colours';
import { ErrorMessage, Placeholder } from '../../components';
import { valueAxis } from '../../layers';
import { LEVEL_LABEL, LEVELS, type Level, type Line, levelNamed, levelOf, msOf } from '../../logs/lines';
import { countQuery, literal, quoted, withMetadataFilter } from '../../logs/logql';
import { queryLogRange } from '../../logs/requests';
import type { Grid } from '../../matrix';
import { type Picture, Plot } from '../../plot';
import { gridOf, useRequest } from '../../query';
import { type Span, type TimeRange, zoomTo } from '../../time';
import { periodText, Readout } from '../../tooltip';
import { count, plural } from '../../units';
import type { Zone } from '../../zone';
import { changeQuery } from './state';

const HEIGHT_PX = 110;
const MAX_BARS = 120;

const COLOURS: Record<Level, string> = {
  critical: '--series-3',
  error: '--series-6',
  warn: '--bar-warn',
  info: '--bar-info',
  debug: '--series-0',
  trace: '--series-7',
  unknown: '--bar-unknown',
};

interface Bars {
  level: Level;
  /** The names that senders have given to this level. */
  names: Set<string>;
  counts: number[];
}

interface Counts {
  span: Span;
  /** The starts of the bars. */
  grid: Grid;
  /** The bars of each level, the most severe level first. */
  bars: Bars[];
  /**
   * Whether the counts cover exactly the time range. The node counts whole bars, so the first and the last
   * bar may reach beyond it.
   */
  isExact: boolean;
}

function emptyCounts(span: Span, isExact: boolean): Counts {
  const { step } = gridOf(span, MAX_BARS);
  const start = Math.floor(span.fromMs / 1e3 / step) * step;
  const grid = { start, step, count: Math.max(1, Math.ceil((span.toMs / 1e3 - start) / step)) };
  const bars = LEVELS.map((level) => ({
    level,
    names: new Set<string>(),
    counts: new Array(grid.count).fill(0),
  }));
  return { span, grid, bars, isExact };
}

function add({ bars }: Counts, level: Level, name: string | undefined, at: number, lines: number) {
  const bar = bars[LEVELS.indexOf(level)];
  if (bar?.counts[at] === undefined) return;
  bar.names.add(name ?? '');
  bar.counts[at] += lines;
}

function countLoaded(lines: Line[], span: Span): Counts {
  const counts = emptyCounts(span, true);
  const { start, step } = counts.grid;
  for (const line of lines)
    add(
      counts,
      levelOf(line),
      line.metadata[LEVEL_LABEL],
      Math.floor((msOf(line.timeNs) / 1e3 - start) / step),
      1,
    );
  return counts;
}

async function countStored(query: string, span: Span, signal: AbortSignal): Promise<Counts> {
  const counts = emptyCounts(span, false);
  const { grid } = counts;
  // The value at a step counts the lines since the previous step, so the query is evaluated at the ends of
  // the bars.
  const ends = { ...grid, start: grid.start + grid.step };
  const { lines } = await queryLogRange(countQuery(query, LEVEL_LABEL, grid.step * 1e3), ends, {
    signal,
    max: 800,
  });
  for (const { labels, values } of lines) {
    const name = labels[LEVEL_LABEL];
    for (const [at, value] of values.entries()) add(counts, levelNamed(name), name, at, value ?? 0);
  }
  return counts;
}

const totalOf = (counts: number[]) => counts.reduce((sum, lines) => sum + lines, 0);

const styleColourOf = (level: Level) => `var(${COLOURS[level]})`;

const spanAt = ({ start, step }: Grid, at: number): Span => ({
  fromMs: (start + at * step) * 1e3,
  toMs: (start + (at + 1) * step) * 1e3,
});

/** The most severe level is at the bottom, where its bars can be compared. */
function pictureOf(grid: Grid, bars: Bars[], zone: Zone): Picture {
  const stops = Array.from({ length: grid.count }, (_, at) => spanAt(grid, at + 0.5).fromMs);
  const highest = Math.max(1, ...stops.map((_, at) => totalOf(bars.map(({ counts }) => counts[at] ?? 0))));
  const axis = valueAxis(0, highest * 1.08, 'plain');
  return {
    stops,
    axes: [{ ...axis, ticks: (most) => axis.ticks(most * 1.4).filter(({ at }) => Number.isInteger(at)) }],
    hasGrid: true,
    paint({ ctx, x, y }) {
      for (let at = 0; at < grid.count; at++) {
        const { fromMs, toMs } = spanAt(grid, at);
        const left = Math.round(x(fromMs));
        const width = Math.round(x(toMs)) - left;
        let bottom = Math.round(y(0));
        for (const { level, counts } of bars) {
          if (!counts[at]) continue;
          // A single error among a million lines still gets a pixel.
          const height = Math.max(Math.ceil(devicePixelRatio), Math.round(y(0) - y(counts[at] ?? 0)));
          bottom -= height;
          ctx.fillStyle = variable(COLOURS[level]);
          ctx.fillRect(left, bottom, width > 3 ? width - 1 : width, height);
        }
      }
    },
    tooltip(at) {
      const rows = bars
        .filter(({ counts }) => counts[at])
        .sort((a, b) => (b.counts[at] ?? 0) - (a.counts[at] ?? 0))
        .map(({ level, counts }) => ({
          name: level,
          colour: styleColourOf(level),
          text: count(counts[at] ?? 0),
        }));
      return <Readout heading={periodText(spanAt(grid, at), zone)} rows={rows} />;
    },
    series: bars.map(({ level, counts }) => ({ name: level, times: stops, values: counts })),
  };
}

function filterByLevel({ names }: Bars) {
  const [only = '', ...more] = names;
  const filter = more.length > 0 ? `=~${quoted([...names].map(literal).join('|'))}` : `=${quoted(only)}`;
  changeQuery((query) => withMetadataFilter(query, LEVEL_LABEL + filter));
}

function Drawn({ counts, zone }: { counts: Counts; zone: Zone }) {
  const { grid, span, isExact } = counts;
  const bars = counts.bars.filter(({ counts }) => totalOf(counts) > 0);
  const picture = useMemo(() => pictureOf(grid, bars, zone), [counts, zone]);
  const total = totalOf(bars.map(({ counts }) => totalOf(counts)));
  return (
    <>
      <ul class="legend" aria-label="Levels">
        <li>
          <b>
            {!isExact && 'About '}
            {plural(total, 'line')}
          </b>
        </li>
        {bars.map((bar) => (
          <li key={bar.level}>
            <button
              type="button"
              class="link"
              title="Show only this level"
              onClick={() => filterByLevel(bar)}
            >
              <i class="swatch" style={{ background: styleColourOf(bar.level) }} />
              {bar.level} <span class="faint wide">{count(totalOf(bar.counts))}</span>
            </button>
          </li>
        ))}
      </ul>
      <Plot
        {...{ picture, span, zone }}
        label="lines by level. Arrow keys read values."
        height={HEIGHT_PX}
        onPick={({ stop }) => zoomTo(spanAt(grid, stop))}
      />
    </>
  );
}

interface HistogramProps {
  query: string;
  time: TimeRange;
  /**
   * Whether the counting query must wait. It reads all lines, so it starts only after the first lines are
   * shown.
   */
  isWaiting: boolean;
  /** All lines of the query, if they fit into the first page. They are then counted in the browser. */
  all: Line[] | undefined;
}

export function Histogram({ query, time, isWaiting, all }: HistogramProps) {
  const key = isWaiting ? undefined : JSON.stringify([query, time.fromMs, time.toMs, !all]);
  const { data, error, loading } = useRequest(key, async (signal) =>
    all ? countLoaded(all, time) : countStored(query, time, signal),
  );
  const last = useRef(data);
  last.current = data ?? last.current;
  if (error && !loading) return <ErrorMessage error={error} />;
  return (
    <div class={`histogram ${isWaiting || loading || !data ? 'loading' : ''}`}>
      {last.current ? (
        <Drawn counts={last.current} zone={time.zone} />
      ) : (
        <Placeholder height={HEIGHT_PX + 28}>Counting lines…</Placeholder>
      )}
    </div>
  );
}
