// The lines and areas of a query's result, and their axis.

import { type Axis, binaryStep, decimalStep, evenAxis, secondsStep } from './axes';
import { colourOf, variable } from './colours';
import { extent } from './extent';
import type { Matrix } from './matrix';
import { type Canvas, type Heights, isolated, paintArea, paintDots, paintStroke, runsOf } from './paint';
import { isBytes, tickTexts, type Unit } from './units';

/** A layer is drawn as a line, unless it has `base` or `dots`. */
export interface Layer {
  top: Heights;
  /** If `base` is set, the layer is the area between `base` and `top`. */
  base?: Heights | undefined;
  /** If `dots` is set, the layer is drawn as dots of this size. */
  dots?: number;
  colour: string;
  opacity?: number;
  width?: number;
  dash?: number[];
}

export interface Drawing {
  /** The layers, ordered from back to front. */
  layers: Layer[];
  /** The default axis is linear and covers the layers. */
  axis?: Axis;
}

/** Changes what is drawn. It gets a layer for each line of the matrix, and the band of the other series if there are any. */
export type Extend = (lines: Layer[], rest: Layer[]) => Drawing;

/** Above this number of points, lines are one device pixel wide, which browsers draw much faster. */
const MANY_POINTS = 10_000;

/** Returns the least and the greatest height, or `[Infinity, -Infinity]` if there is none. */
export const extentOf = (layers: Pick<Layer, 'top' | 'base'>[]) =>
  extent(layers.flatMap(({ top, base }) => [top, base ?? []]));

/** The range of the y axis. It starts at zero for rates and durations, but may zoom in on plain values and bytes. */
function rangeOf([low, high]: [number, number], unit: Unit, threshold?: number): [number, number] {
  if (low > high) return [0, 1];
  const [min, max] = [Math.min(low, threshold ?? low), Math.max(high, threshold ?? high)];
  // Treat values that differ only by rounding errors as constant. Whole numbers have no rounding errors, so
  // their tolerance is smaller, but it isn't zero, because the ticks need enough precision to differ.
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

export function valueAxis(min: number, max: number, unit: Unit): Axis {
  const step = isBytes(unit) ? binaryStep : unit === 'seconds' || unit === 'time' ? secondsStep : decimalStep;
  return evenAxis(min, max, step, (values) => tickTexts(values, unit));
}

export function drawingOf(
  matrix: Matrix,
  unit: Unit,
  threshold?: number,
  extend?: Extend,
): Required<Drawing> {
  const { rest } = matrix;
  const lines = matrix.lines.map(({ values }, index) => ({ top: values, colour: colourOf(index) }));
  const band = rest ? [{ top: rest.max, base: rest.min, colour: variable('--band') }] : [];
  const { layers, axis } = extend?.(lines, band) ?? { layers: [...band, ...lines] };
  return { layers, axis: axis ?? valueAxis(...rangeOf(extentOf(layers), unit, threshold), unit) };
}

export function paintLayers(canvas: Canvas, layers: Layer[], times: number[]) {
  const { ctx, x, y } = canvas;
  const isCrowded = layers.reduce((sum, { top, base }) => sum + (base ? 0 : top.length), 0) > MANY_POINTS;
  for (const { top, base, dots, colour, opacity = 1, width, dash } of layers) {
    const runs = runsOf(times, top, (ms, height, at) => [x(ms), y(height), y(base?.[at] ?? height)]);
    ctx.fillStyle = ctx.strokeStyle = colour;
    ctx.globalAlpha = opacity;
    if (base) paintArea(canvas, runs, opacity);
    else if (dots) paintDots(canvas, runs.flat(), dots);
    else {
      paintStroke(canvas, runs, isCrowded && !width ? 1 : (width ?? 1.5) * devicePixelRatio, dash);
      paintDots(canvas, isolated(runs), 5);
    }
  }
  ctx.globalAlpha = 1;
}

export function paintThreshold(canvas: Canvas, threshold: number) {
  const { ctx, box } = canvas;
  const y = canvas.y(threshold);
  ctx.strokeStyle = variable('--bad');
  paintStroke(
    canvas,
    [[box.left, box.left + box.width].map((x) => [x, y, y])],
    1.5 * devicePixelRatio,
    [5, 4],
  );
}

/** Marks values that are not finite: +Inf at the top, -Inf and NaN at the bottom. */
export function paintNonFinite({ ctx, box, x: place }: Canvas, matrix: Matrix, times: number[]) {
  const size = 5 * devicePixelRatio;
  for (const [index, line] of matrix.lines.entries()) {
    ctx.fillStyle = ctx.strokeStyle = colourOf(index);
    ctx.lineWidth = 1.5 * devicePixelRatio;
    const free = { NaN: 0, '+Inf': 0, '-Inf': 0 };
    for (const { at, value } of line.nonFinite) {
      const x = place(times[at] ?? 0);
      // A mark that would touch the previous one is skipped, because the two couldn't be distinguished.
      if (x < free[value]) continue;
      free[value] = x + 2.5 * size;
      const up = value === '+Inf';
      const y = up ? box.top + size : box.top + box.height - size;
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
}
