// The chart of a query's result.

import type { ComponentChild } from 'preact';
import { useMemo } from 'preact/hooks';
import { isDark, styleColourOf } from './colours';
import { heatPicture } from './heatmap';
import { drawingOf, type Extend, extentOf, paintLayers, paintNonFinite, paintThreshold } from './layers';
import type { Heatmap, Matrix } from './matrix';
import type { Area } from './paint';
import { type Picture, Plot } from './plot';
import { differing, shortened, shortName } from './series';
import { useStore } from './store';
import type { Span } from './time';
import { momentText, type Reading, Readout } from './tooltip';
import { exactValue, formatValue, tickTexts, type Unit } from './units';
import type { Zone } from './zone';

/** A tooltip has room for more digits than an axis. */
export const TOOLTIP_PRECISION = 5;

export interface ChartProps {
  matrix: Matrix;
  span: Span;
  zone: Zone;
  unit: Unit;
  /** A description for screen readers. */
  title: string;
  height?: number;
  /** The value at which a horizontal line is drawn. */
  threshold?: number | undefined;
  /** The time at which a mark is drawn. */
  markMs?: number | undefined;
  onSelect?: ((span: Span) => void) | undefined;
  /** Called with the time that was clicked, in milliseconds. */
  onPick?: ((ms: number) => void) | undefined;
  /** Whether to draw a heatmap if the result is a histogram. */
  heat?: boolean;
  /** Renders elements on top of the chart, once its scales are known. */
  overlay?: (area: Area) => ComponentChild;
  /** The chart is drawn again whenever this function changes. */
  extend?: Extend;
  /** Whether the tooltip also shows each value with all its digits. */
  exact?: boolean;
  /**
   * Returns an additional line for the tooltip of a step. This function may change only when `extend` changes
   * too.
   */
  describe?: (step: number) => string | null;
}

/** Returns the values of the series at a step, the largest first. */
function readingsAt(step: number, names: string[], { matrix, unit, exact }: ChartProps): Reading[] {
  const rows = matrix.lines.flatMap((line, index) => {
    const value = line.values[step] ?? null;
    const nonFinite = line.nonFinite.find(({ at }) => at === step);
    if (value === null && !nonFinite) return [];
    const text = nonFinite?.value ?? formatValue(value ?? 0, unit, exact ? undefined : TOOLTIP_PRECISION);
    const digits = exact && value !== null ? exactValue(value) : undefined;
    return [
      {
        name: shortened(names[index] ?? '', 42),
        colour: styleColourOf(index),
        value: value ?? 0,
        text,
        exact: digits === text.replace('−', '-') ? undefined : digits,
      },
    ];
  });
  return rows.sort((a, b) => b.value - a.value);
}

function linesPicture(props: ChartProps, times: number[]): Picture {
  const { matrix, unit, zone, threshold, extend, describe } = props;
  const { layers, axis } = drawingOf(matrix, unit, threshold, extend);
  const by = differing(matrix.lines.map(({ labels }) => labels));
  const names = matrix.lines.map(({ labels }) => shortName(labels, by));
  return {
    stops: times,
    axes: [axis],
    hasGrid: true,
    overhang: 5,
    paint(canvas) {
      paintLayers(canvas, layers, times);
      paintNonFinite(canvas, matrix, times);
      if (threshold !== undefined) paintThreshold(canvas, threshold);
    },
    tooltip: (step) => (
      <Readout
        heading={momentText(times[step] ?? 0, zone)}
        note={describe?.(step)}
        rows={readingsAt(step, names, props)}
      />
    ),
    series: matrix.lines.map(({ values }, at) => ({ name: names[at] ?? '', times, values })),
  };
}

/** All rows have the same height. Each bucket's bound is written at its upper edge. */
function bucketsPicture({ bounds, cells }: Heatmap, { matrix, unit, zone }: ChartProps, times: number[]) {
  const texts = tickTexts(bounds, unit);
  const rows = cells.map((counts, row) => {
    const [lower, upper] = [texts[row - 1], texts[row]];
    const last = lower ? `over ${lower}` : 'all';
    return { name: bounds[row] === Infinity ? last : `${lower ?? 'up'} to ${upper}`, cells: counts };
  });
  const labels = texts.map((label, row) => ({ at: row + 1, label }));
  const [, max] = extentOf(cells.map((top) => ({ top })));
  const shading = { min: 0, max, isDrawn: (value: number) => value > 0, written: formatValue };
  return heatPicture({ times, stepMs: matrix.grid.step * 1e3, rows, labels }, shading, zone);
}

export function Chart(props: ChartProps) {
  const { matrix, span, unit, zone, height = 200, threshold, markMs, heat, extend, exact } = props;
  const { onSelect, onPick, overlay } = props;
  const timeOf = (step: number) => (matrix.grid.start + step * matrix.grid.step) * 1e3;
  const dark = useStore(isDark);
  // The time range changes before its result arrives. Until then, the last result keeps its own axis.
  const drawn = useMemo(() => {
    const times = Array.from({ length: matrix.grid.count }, (_, step) => timeOf(step));
    const picture =
      heat && matrix.heat ? bucketsPicture(matrix.heat, props, times) : linesPicture(props, times);
    return { picture, span };
  }, [matrix, unit, zone, threshold, heat, extend, exact, dark]);
  const marks = useMemo(() => {
    const mark = { colour: '', title: 'Marked time', text: '', tags: [] };
    return markMs === undefined ? [] : [{ ...mark, fromMs: markMs, toMs: markMs }];
  }, [markMs]);
  return (
    <Plot
      {...{ ...drawn, zone, height, marks, onSelect, overlay }}
      label={`${props.title}. Arrow keys read values, T shows a table.`}
      onPick={onPick && (({ stop }) => onPick(timeOf(stop)))}
    />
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
    // A value without neighbours is drawn as a dot.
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
