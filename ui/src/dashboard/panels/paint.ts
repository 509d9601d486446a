// Paints the lines, bars, points and thresholds of a time series.

import { type Canvas, isolated, type Point, paintArea, paintDots, paintStroke, runsOf } from '../../paint';
import { number, object, text } from '../read';
import { clamp } from './options';
import { type Colour, css, type Theme, visible } from './palette';
import type { Scale } from './scales';
import { type Line, stepOf } from './series';

export interface Drawn {
  line: Line;
  scale: Scale;
  colour: Colour;
}

/**
 * Above this number of points, lines are one device pixel wide and only stacks are filled, which browsers
 * draw much faster.
 */
const MANY_POINTS = 30_000;

const DASHES = new Map([
  ['dash', [6, 5]],
  ['dot', [2, 4]],
]);

function partsOf({ line, scale }: Drawn, times: number[], { x, y, box }: Canvas, tops = line.top): Point[][] {
  const height = (value: number) => y(scale.position(value), scale);
  const floor = clamp(height(0), box.top, box.top + box.height);
  const place = (ms: number, value: number, at: number): Point => {
    const [top, base] = [height(value), line.base?.[at]];
    return [x(ms), top, typeof base === 'number' ? height(base) : line.base ? top : floor];
  };
  return runsOf(times, tops, place, number(line.column.custom['insertNulls']) || Infinity);
}

function stepped(run: Point[], interpolation: unknown): Point[] {
  if (interpolation !== 'stepAfter' && interpolation !== 'stepBefore') return run;
  return run.flatMap((point, at): Point[] => {
    const before = run[at - 1];
    if (!before) return [point];
    return [
      interpolation === 'stepAfter' ? [point[0], before[1], before[2]] : [before[0], point[1], point[2]],
      point,
    ];
  });
}

/** With the gradient mode `scheme`, each height has the colour of its value. */
function inkOf({ line: { column }, scale, colour }: Drawn, { ctx, box }: Canvas, theme: Theme) {
  if (column.custom['gradientMode'] !== 'scheme' || column.colour) return css(colour);
  const gradient = ctx.createLinearGradient(0, box.top + box.height, 0, box.top);
  for (let stop = 0; stop <= 200; stop++) {
    const value = scale.value(scale.min + ((scale.max - scale.min) * stop) / 200);
    gradient.addColorStop(stop / 200, css(visible(column.show(value).colour, theme)));
  }
  return gradient;
}

function paintBars(
  { ctx, x: place }: Canvas,
  { column: { custom }, values }: Line,
  times: number[],
  points: Point[],
) {
  const room = stepOf(times.filter((_, at) => values[at] !== undefined).map(place), 20);
  const width = Math.max(1, room * clamp(number(custom['barWidthFactor']) ?? 0.7, 0.1, 1));
  const shift = ((clamp(number(custom['barAlignment']) ?? 0, -1, 1) - 1) * width) / 2;
  ctx.globalAlpha = clamp((number(custom['fillOpacity']) ?? 0) / 100, 0.6, 0.9);
  for (const [x, top, base] of points) ctx.fillRect(x + shift, top, width, base - top);
  ctx.globalAlpha = 1;
}

function paintThresholds({ line: { column }, scale }: Drawn, { ctx, box, y }: Canvas) {
  const mode = text(object(column.custom['thresholdsStyle'])['mode']);
  const height = (value: number) =>
    clamp(y(scale.position(value), scale), box.top - 9, box.top + box.height + 9);
  column.steps.forEach(({ from, colour }, at) => {
    const [bottom, top] = [height(from), height(column.steps[at + 1]?.from ?? Infinity)];
    if (mode.includes('area')) {
      ctx.fillStyle = css(colour, 0.12);
      ctx.fillRect(box.left, top, box.width, bottom - top);
    }
    if (at > 0 && /line|dashed/.test(mode)) {
      // If this step is transparent, its line marks the upper end of the range below, and takes that range's
      // colour.
      ctx.fillStyle = css(colour[3] > 0 ? colour : (column.steps[at - 1]?.colour ?? colour), 0.8);
      const [dash, every] = mode.includes('dashed')
        ? [6 * devicePixelRatio, 11 * devicePixelRatio]
        : [box.width, box.width];
      for (let left = 0; left < box.width; left += every)
        ctx.fillRect(box.left + left, bottom, dash, devicePixelRatio);
    }
  });
}

export function paintLines(all: Drawn[], times: number[], canvas: Canvas, theme: Theme) {
  const isCrowded = all.length * times.length > MANY_POINTS;
  const hasThresholds = ({ line }: Drawn) =>
    /line|area|dashed/.test(text(object(line.column.custom['thresholdsStyle'])['mode']));
  for (const drawn of new Map(all.filter(hasThresholds).map((each) => [each.scale, each])).values()) {
    paintThresholds(drawn, canvas);
  }
  // A stack is painted from the top down. Otherwise a series of zeros would hide the edge of the one below it.
  for (const drawn of [
    ...all.filter(({ line }) => line.base).reverse(),
    ...all.filter(({ line }) => !line.base),
  ]) {
    const { column, base, outline } = drawn.line;
    const { custom } = column;
    const runs = partsOf(drawn, times, canvas);
    canvas.ctx.fillStyle = canvas.ctx.strokeStyle = inkOf(drawn, canvas, theme);
    if (custom['drawStyle'] === 'bars') {
      paintBars(canvas, drawn.line, times, runs.flat());
      continue;
    }
    if (custom['drawStyle'] !== 'points') {
      const shaped = (parts: Point[][]) => parts.map((run) => stepped(run, custom['lineInterpolation']));
      const shapes = shaped(runs);
      const opacity = clamp((number(custom['fillOpacity']) || (custom['fillBelowTo'] ? 25 : 0)) / 100, 0, 1);
      // Overlapping areas are drawn fainter than the file specifies, so that each line can still be followed.
      if (opacity > 0 && (base || !isCrowded)) {
        paintArea(
          canvas,
          outline ? shaped(partsOf(drawn, times, canvas, outline)) : shapes,
          base ? Math.max(opacity * 0.85, 0.25) : opacity * Math.min(1.2 / all.length, 0.6),
        );
      }
      const width = clamp(number(custom['lineWidth']) ?? 1, 0, 4);
      if (width > 0 || (opacity === 0 && custom['showPoints'] !== 'always')) {
        const dash = DASHES.get(text(object(custom['lineStyle'])['fill']));
        paintStroke(canvas, shapes, isCrowded ? 1 : (0.75 + width / 2) * devicePixelRatio, dash);
      }
    }
    const hasPoints = custom['drawStyle'] === 'points' || custom['showPoints'] === 'always';
    const dots = hasPoints ? runs.flat() : isolated(runs);
    paintDots(canvas, dots, hasPoints ? clamp((number(custom['pointSize']) ?? 5) * 0.8, 2, 12) : 4);
  }
}
