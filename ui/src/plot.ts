// How a chart is drawn, with uPlot.

import uPlot from 'uplot';
import { colourOf, variable } from './colours';
import { commonOptions } from './cursor';
import { drawHeatmap } from './heatmap';
import type { Heatmap, Matrix } from './matrix';
import { clockText, dayText, type Span } from './time';
import { tickTexts, type Unit } from './units';
import type { Zone } from './zone';

/** Changes the series of a chart before it is drawn. The matrix's lines are the last of them. */
export type Extend = (options: uPlot.Options, data: (number | null)[][]) => void;

interface Drawing {
  matrix: Matrix;
  span: Span;
  unit: Unit;
  zone: Zone;
  width: number;
  height: number;
  /** Drawn as a horizontal line. */
  threshold?: number | undefined;
  /** Drawn as a vertical line. */
  markMs?: number | undefined;
  heat: boolean;
  extend?: Extend | undefined;
  onCursor: (step: number | null, yShare: number) => void;
  onSelect: (span: Span) => void;
  onReady: (plot: uPlot) => void;
}

const FONT = '12px system-ui, sans-serif';
/** Above this, lines are one device pixel wide, which browsers draw much faster. */
const MANY_POINTS = 10_000;

/** Points that have no neighbour would be invisible in a line. */
function isolatedPoints(values: ArrayLike<number | null | undefined>): number[] {
  const found: number[] = [];
  for (let at = 0; at < values.length; at++) {
    const alone = (values[at - 1] ?? null) === null && (values[at + 1] ?? null) === null;
    if ((values[at] ?? null) !== null && alone) found.push(at);
  }
  return found;
}

/** The range of the y axis. It starts at zero for rates and durations, but may zoom in on plain values and bytes. */
function rangeOf(low: number | null, high: number | null, unit: Unit, threshold?: number): [number, number] {
  if (low === null || high === null) return [0, 1];
  let [min, max] = [low, high];
  if (threshold !== undefined) [min, max] = [Math.min(min, threshold), Math.max(max, threshold)];
  // Treat rounding errors as a constant value. Whole numbers have none, but the ticks still need digits to differ in.
  const noise = Number.isInteger(min) && Number.isInteger(max) ? 1e-13 : 1e-10;
  const size = max - min > Math.abs(max) * noise ? max - min : 0;
  // An axis of timestamps should not start at 1970.
  if (unit === 'time') return [min - size * 0.08 - 60, max + size * 0.08 + 60];
  const room = size > 0 ? size * 0.08 : Math.abs(max) * 0.1 || 1;
  const isAmount = unit !== 'plain' && unit !== 'bytes';
  if (min >= 0 && (isAmount || size === 0 || size > max * 0.25)) return [0, max + room];
  if (max <= 0 && size > -min * 0.25) return [min - room, 0];
  return [min - room, max + room];
}

function timeLabels(zone: Zone) {
  return (_: uPlot, splits: number[], _axis: number, _space: number, step: number) => {
    let day = '';
    return splits.map((second) => {
      const ms = second * 1e3;
      const date = dayText(ms, zone);
      const clock = clockText(ms, zone);
      const isNewDay = day !== '' && day !== date;
      day = date;
      if (step >= 86_400 || (isNewDay && clock.startsWith('00:00'))) return date.slice(5);
      return step < 60 ? clock : clock.slice(0, 5);
    });
  };
}

const axisStyle = (): uPlot.Axis => ({
  stroke: variable('--muted'),
  font: FONT,
  grid: { stroke: variable('--grid'), width: 1 },
  ticks: { show: false },
  gap: 6,
});

function valueAxis(unit: Unit): uPlot.Axis {
  return {
    ...axisStyle(),
    size: (_, labels) => Math.max(...(labels ?? []).map((label) => String(label ?? '').length), 2) * 7 + 14,
    values: (_, splits) => tickTexts(splits, unit),
    space: 28,
    ...(unit === 'bytes' || unit === 'bytes/s' ? { splits: binarySplits } : {}),
  };
}

/** Bytes have round values at powers of two. */
function binarySplits(_: uPlot, _axis: number, min: number, max: number, step: number): number[] {
  const power = 2 ** Math.round(Math.log2(Math.max(step, 1e-9)));
  const splits: number[] = [];
  for (let value = Math.ceil(min / power) * power; value <= max; value += power) splits.push(value);
  return splits;
}

/** Marks values that are not finite: +Inf at the top, -Inf and NaN at the bottom. */
function drawNonFinite(plot: uPlot, matrix: Matrix) {
  const { ctx, bbox } = plot;
  const size = 5 * devicePixelRatio;
  ctx.save();
  for (const [index, line] of matrix.lines.entries()) {
    ctx.fillStyle = ctx.strokeStyle = colourOf(index);
    ctx.lineWidth = 1.5 * devicePixelRatio;
    const free = { NaN: 0, '+Inf': 0, '-Inf': 0 };
    for (const { at, value } of line.nonFinite) {
      const x = plot.valToPos(matrix.grid.start + at * matrix.grid.step, 'x', true);
      // Marks that touch can't be told apart.
      if (x < free[value]) continue;
      free[value] = x + 2.5 * size;
      const up = value === '+Inf';
      const y = up ? bbox.top + size : bbox.top + bbox.height - size;
      ctx.beginPath();
      if (value === 'NaN') {
        ctx.moveTo(x - size / 2, y - size / 2);
        ctx.lineTo(x + size / 2, y + size / 2);
        ctx.moveTo(x + size / 2, y - size / 2);
        ctx.lineTo(x - size / 2, y + size / 2);
        ctx.stroke();
      } else {
        const tip = up ? -size : size;
        ctx.moveTo(x - size, y);
        ctx.lineTo(x + size, y);
        ctx.lineTo(x, y + tip);
        ctx.fill();
      }
    }
  }
  ctx.restore();
}

function drawRules(plot: uPlot, threshold: number | undefined, markMs: number | undefined) {
  const { ctx, bbox } = plot;
  const rule = (x1: number, y1: number, x2: number, y2: number, colour: string) => {
    ctx.save();
    ctx.strokeStyle = colour;
    ctx.lineWidth = 1.5 * devicePixelRatio;
    ctx.setLineDash([5 * devicePixelRatio, 4 * devicePixelRatio]);
    ctx.beginPath();
    ctx.moveTo(x1, y1);
    ctx.lineTo(x2, y2);
    ctx.stroke();
    ctx.restore();
  };
  if (threshold !== undefined) {
    const y = plot.valToPos(threshold, 'y', true);
    rule(bbox.left, y, bbox.left + bbox.width, y, variable('--bad'));
  }
  if (markMs !== undefined) {
    const x = plot.valToPos(markMs / 1e3, 'x', true);
    if (x >= bbox.left && x <= bbox.left + bbox.width) {
      rule(x, bbox.top, x, bbox.top + bbox.height, variable('--faint'));
    }
  }
}

/** The lines, and a grey band for the series that aren't drawn. */
function seriesOf(matrix: Matrix): Pick<uPlot.Options, 'series' | 'bands'> & { data: uPlot.AlignedData } {
  const { grid, lines, rest } = matrix;
  const times = Array.from({ length: grid.count }, (_, at) => grid.start + at * grid.step);
  const points = { size: 5, filter: (plot: uPlot, at: number) => isolatedPoints(plot.data[at] ?? []) };
  const series: uPlot.Series[] = [{}];
  const data: (number | null)[][] = [];
  const bands: uPlot.Band[] = [];
  const drawn = lines.reduce((sum, { values }) => sum + values.length, 0);
  const width = drawn > MANY_POINTS ? 1 / devicePixelRatio : 1.5;
  if (rest) {
    const edge = { width: 0, points: { show: false } };
    series.push({ ...edge }, { ...edge });
    data.push(rest.max, rest.min);
    bands.push({ series: [1, 2], fill: variable('--band') });
  }
  for (const [index, line] of lines.entries()) {
    const stroke = colourOf(index);
    series.push({ stroke, width, points: { ...points, fill: stroke, stroke } });
    data.push(line.values);
  }
  return { series, bands, data: [times, ...data] as uPlot.AlignedData };
}

/** A heatmap draws its own cells, so uPlot gets one empty line. */
function cellsOf({ rest: _, ...matrix }: Matrix): Matrix {
  return { ...matrix, lines: [{ labels: {}, values: [], nonFinite: [] }] };
}

/** All rows have the same height. Each bucket's bound is written at its upper edge. */
function heatAxis(axis: uPlot.Axis, heat: Heatmap, unit: Unit): uPlot.Axis {
  const every = Math.ceil(heat.bounds.length / 10);
  const at = heat.bounds.flatMap((_, row) => (row % every === every - 1 ? [row + 1] : []));
  return {
    ...axis,
    splits: () => at,
    values: (_, splits) =>
      tickTexts(
        splits.map((edge) => heat.bounds[edge - 1] ?? 0),
        unit,
      ),
    grid: { show: false },
  };
}

export function draw(into: HTMLElement, drawing: Drawing): uPlot {
  const { matrix, span, unit, zone, width, height, threshold, markMs } = drawing;
  const heat = drawing.heat ? matrix.heat : undefined;
  const { series, bands, data } = seriesOf(heat ? cellsOf(matrix) : matrix);
  const time: uPlot.Axis = {
    ...axisStyle(),
    size: 26,
    space: (span.toMs - span.fromMs) / width < 630 ? 72 : 48,
    values: timeLabels(zone),
  };
  const values = valueAxis(unit);
  const options: uPlot.Options = {
    width,
    height,
    series,
    bands: bands ?? [],
    // Leave room for half of the last axis label, which is wider if it shows seconds.
    padding: [8, (span.toMs - span.fromMs) / width < 1_000 ? 28 : 18, 0, 0],
    scales: {
      x: { range: () => [span.fromMs / 1e3, span.toMs / 1e3] },
      y: { range: (_, low, high) => (heat ? [0, heat.bounds.length] : rangeOf(low, high, unit, threshold)) },
    },
    axes: [time, heat ? heatAxis(values, heat, unit) : values],
    ...commonOptions({ unitMs: 1e3, onZoom: drawing.onSelect }, zone, {
      ready: [drawing.onReady],
      setCursor: [
        (plot) => {
          const { left = -1, top = -1, idx } = plot.cursor;
          drawing.onCursor(left < 0 ? null : (idx ?? null), top / Math.max(1, plot.over.clientHeight));
        },
      ],
      draw: [
        (plot) => {
          if (heat) drawHeatmap(plot, matrix, heat);
          else drawNonFinite(plot, matrix);
          drawRules(plot, threshold, markMs);
        },
      ],
    }),
  };
  drawing.extend?.(options, data as (number | null)[][]);
  return new uPlot(options, data, into);
}
