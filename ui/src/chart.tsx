// A chart that can be read and used with a mouse, a finger, a keyboard or a screen reader.

import type { ComponentChild } from 'preact';
import { useLayoutEffect, useMemo, useRef, useState } from 'preact/hooks';
import type uPlot from 'uplot';
import { isDark, styleColourOf } from './colours';
import { handleKey } from './cursor';
import { boundText, rowAt } from './heatmap';
import type { Matrix } from './matrix';
import { draw, type Extend } from './plot';
import { differing, shortened, shortName } from './series';
import { useStore } from './store';
import { clockText, dayText, type Span, zoomTo } from './time';
import { exactValue, formatValue, type Unit } from './units';
import type { Zone } from './zone';

/** The maximum number of series in the tooltip. */
const MAX_NAMED = 12;
/** A tooltip has room for more digits than an axis. */
const TOOLTIP_PRECISION = 5;
/** A chart with this many lines is drawn in a separate task, so that input events are handled in between. */
const MANY_LINES = 50;

export interface ChartProps {
  matrix: Matrix;
  span: Span;
  zone: Zone;
  unit: Unit;
  /** A description for screen readers. */
  title: string;
  height?: number;
  threshold?: number | undefined;
  markMs?: number | undefined;
  onSelect?: ((span: Span) => void) | undefined;
  /** Called with the time that was clicked, in milliseconds. */
  onPick?: ((ms: number) => void) | undefined;
  /** Draw a heatmap if the result is a histogram. */
  heat?: boolean;
  /** Renders elements on top of the chart, once its scales are known. */
  overlay?: (plot: uPlot) => ComponentChild;
  /** The chart is drawn again whenever this function changes. */
  extend?: Extend;
  /** The tooltip also has each value with all its digits. */
  exact?: boolean;
  /** One more line for the tooltip of a step. */
  describe?: (step: number) => string | null;
  /** For a chart whose `extend` draws bars: the time range of each, and the name and colour of each series. */
  bars?: { heading: (step: number) => string; names: string[]; colours: string[] };
}

interface Cursor {
  step: number;
  yShare: number;
}

/** Tracks the width of an element. */
export function useWidth<E extends HTMLElement>() {
  const ref = useRef<E>(null);
  const [width, setWidth] = useState(0);
  useLayoutEffect(() => {
    const element = ref.current;
    if (!element) return;
    setWidth(element.clientWidth);
    // A hidden element has no width; keep the last one so that its chart is not discarded.
    const observer = new ResizeObserver(() => setWidth((before) => element.clientWidth || before));
    observer.observe(element);
    return () => observer.disconnect();
  }, []);
  return [ref, width] as const;
}

interface ValuesProps {
  matrix: Matrix;
  cursor: Cursor;
  unit: Unit;
  note: string | null | undefined;
  exact: boolean | undefined;
  bars: ChartProps['bars'];
}

function LineValues({ matrix: { lines }, cursor, unit, note, exact, bars }: ValuesProps) {
  const by = useMemo(() => differing(lines.map((line) => line.labels)), [lines]);
  const here = lines.flatMap((line, index) => {
    const value = line.values[cursor.step] ?? null;
    const nonFinite = line.nonFinite.find(({ at }) => at === cursor.step);
    if (value === null && !nonFinite) return [];
    return [
      {
        index,
        name: bars?.names[index] ?? shortName(line.labels, by),
        value,
        text: nonFinite
          ? nonFinite.value
          : formatValue(value ?? 0, unit, exact ? undefined : TOOLTIP_PRECISION),
      },
    ];
  });
  here.sort((a, b) => (b.value ?? 0) - (a.value ?? 0));
  return (
    <>
      {note && <div>{note}</div>}
      {here.slice(0, MAX_NAMED).map(({ index, name, value, text }) => (
        <div key={index} class="value">
          <i class="swatch" style={{ background: bars?.colours[index] ?? styleColourOf(index) }} />
          <bdi>{shortened(name, 42)}</bdi>
          {exact && value !== null && exactValue(value) !== text.replace('−', '-') && (
            <span class="faint">{exactValue(value)}</span>
          )}
          <b>{text}</b>
        </div>
      ))}
      {here.length === 0 && <div>no value</div>}
      {here.length > MAX_NAMED && <div class="faint">and {here.length - MAX_NAMED} more</div>}
    </>
  );
}

function HeatmapValue({ matrix: { heat }, cursor, unit }: ValuesProps) {
  if (!heat) return null;
  const row = rowAt(heat, cursor.yShare);
  return (
    <div class="value">
      {boundText(heat, row, unit)} <b>{formatValue(heat.cells[row]?.[cursor.step] ?? 0)}</b>
    </div>
  );
}

export function Chart(props: ChartProps) {
  const {
    matrix,
    span,
    unit,
    zone,
    title,
    height = 200,
    threshold,
    markMs,
    heat = false,
    extend,
    onPick,
    onSelect = zoomTo,
  } = props;
  const [box, width] = useWidth<HTMLDivElement>();
  const plot = useRef<uPlot>(undefined);
  const [cursor, setCursor] = useState<Cursor>();
  const [drawn, setDrawn] = useState<uPlot>();
  const [hovered, setHovered] = useState(false);
  const dark = useStore(isDark);
  const select = useRef(onSelect);
  select.current = onSelect;
  useLayoutEffect(() => {
    const into = box.current;
    if (!into || width === 0) return;
    const onCursor = (step: number | null, yShare: number) => {
      setCursor(step === null || step >= matrix.grid.count ? undefined : { step, yShare });
    };
    const redraw = () => {
      plot.current?.destroy();
      plot.current = draw(into, {
        ...{ matrix, span, unit, zone, width, height, threshold, markMs, heat, extend, onCursor },
        onSelect: (selected) => select.current(selected),
        onReady: (ready) => props.overlay && setDrawn(ready),
      });
    };
    if (matrix.lines.length < MANY_LINES) return redraw();
    const timer = setTimeout(redraw);
    return () => clearTimeout(timer);
  }, [matrix, width, height, unit, zone, threshold, markMs, heat, extend, dark]);
  useLayoutEffect(() => () => plot.current?.destroy(), []);
  const Values = heat && matrix.heat ? HeatmapValue : LineValues;
  const controls = { unitMs: 1e3, onZoom: onSelect, onPick };
  const cursorMs = (matrix.grid.start + (cursor?.step ?? 0) * matrix.grid.step) * 1e3;
  return (
    <div
      class="chart"
      role="group"
      tabIndex={0}
      aria-label={`Chart: ${title}. Arrow keys read values${props.bars ? '' : ', T shows a table'}.`}
      onKeyDown={(event) =>
        plot.current && handleKey(event, plot.current, plot.current.over.clientHeight / 2, controls)
      }
      onClick={() => cursor && onPick?.(cursorMs)}
      onPointerEnter={() => setHovered(true)}
      onPointerLeave={() => setHovered(false)}
      onFocus={() => setHovered(true)}
      onBlur={() => setHovered(false)}
    >
      <div ref={box} class="canvas" style={{ height: `${height}px` }} aria-hidden="true" />
      {drawn && props.overlay?.(drawn)}
      {cursor && hovered && (
        <div class={`values ${cursor.step > matrix.grid.count / 2 ? 'on-left' : 'on-right'}`} role="status">
          <div class="faint">
            {props.bars?.heading(cursor.step) ?? `${dayText(cursorMs, zone)} ${clockText(cursorMs, zone)}`}
          </div>
          <Values
            {...{ matrix, cursor, unit }}
            note={props.describe?.(cursor.step)}
            exact={props.exact}
            bars={props.bars}
          />
        </div>
      )}
    </div>
  );
}

/** A line without axes, for tables. */
export function Sparkline({
  values,
  max,
  label,
}: {
  values: (number | null)[];
  max?: number;
  label: string;
}) {
  const [width, height] = [120, 26];
  const numbers = values.filter((value): value is number => value !== null);
  const top = Math.max(max ?? 0, ...numbers) || 1;
  let path = '';
  let area = '';
  let open = false;
  for (const [at, value] of values.entries()) {
    if (value === null) {
      open = false;
      continue;
    }
    const x = (at / Math.max(1, values.length - 1)) * width;
    const y = height - 2 - (Math.max(0, value) / top) * (height - 4);
    // A step that stands alone is a dot.
    path += `${open ? 'L' : 'M'}${x.toFixed(1)} ${y.toFixed(1)}${open ? '' : 'h.01'}`;
    area += `${open ? 'L' : `V${height}M${x.toFixed(1)} ${height}L`}${x.toFixed(1)} ${y.toFixed(1)}`;
    open = true;
  }
  return (
    <svg
      class="sparkline"
      viewBox={`0 0 ${width} ${height}`}
      preserveAspectRatio="none"
      role="img"
      aria-label={label}
    >
      <path d={`M0 ${height}${area}V${height}`} fill="currentColor" opacity="0.14" />
      <path
        d={path}
        fill="none"
        stroke="currentColor"
        stroke-width="1.5"
        vector-effect="non-scaling-stroke"
      />
    </svg>
  );
}
