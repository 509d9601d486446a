// What a chart over time marks besides its series, such as a deploy.

import { clamp } from './clamp';
import type { Canvas } from './paint';

/** A point in time, or a time range. Its title and its text are untrusted input. */
export interface Mark {
  fromMs: number;
  /** The end of the range. For a point in time, it equals `fromMs`. */
  toMs: number;
  /**
   * A colour as a dashboard file names it, such as `red` or `rgba(0, 211, 255, 1)`. Views other than
   * dashboards use one colour for all marks.
   */
  colour: string;
  title: string;
  text: string;
  tags: string[];
}

/** Converts the colour of a mark to a CSS colour. */
export type Ink = (colour: string) => string;

/** The marks within `reachMs` of a time. Those that start or end nearest to it come first. */
export function marksNear(marks: Mark[], ms: number, reachMs: number): Mark[] {
  const distance = ({ fromMs, toMs }: Mark) => Math.min(Math.abs(fromMs - ms), Math.abs(toMs - ms));
  return marks
    .filter(({ fromMs, toMs }) => fromMs - reachMs <= ms && ms <= toMs + reachMs)
    .sort((a, b) => distance(a) - distance(b));
}

/**
 * Paints marks on a chart. A point in time is a dashed line with a triangle on the axis. A range is a band
 * with a bar on the axis.
 */
export function paintMarks({ ctx, box, x }: Canvas, marks: Mark[], ink: Ink) {
  const px = devicePixelRatio;
  const bottom = box.top + box.height;
  // All shapes of one colour are filled in a single operation. Otherwise many overlapping bands would add up
  // and hide the series.
  const shapes = new Map<string, Record<'bands' | 'lines' | 'feet', Path2D>>();
  let count = 0;
  for (const { fromMs, toMs, colour } of marks) {
    const [left, right] = [Math.max(box.left, x(fromMs)), Math.min(box.left + box.width, x(toMs))];
    if (!(left <= right)) continue;
    const own = shapes.get(colour) ?? { bands: new Path2D(), lines: new Path2D(), feet: new Path2D() };
    shapes.set(colour, own);
    if (right - left >= 3 * px) {
      own.bands.rect(left, box.top, right - left, box.height);
      own.feet.rect(left, bottom - 3 * px, right - left, 3 * px);
      continue;
    }
    count++;
    const middle = Math.round(left) + (Math.round(px) % 2) / 2;
    own.lines.moveTo(middle, bottom);
    own.lines.lineTo(middle, box.top);
    own.feet.moveTo(middle - 4 * px, bottom);
    own.feet.lineTo(middle, bottom - 6 * px);
    own.feet.lineTo(middle + 4 * px, bottom);
  }
  ctx.lineWidth = Math.max(1, Math.round(px));
  ctx.setLineDash([4 * px, 3 * px]);
  for (const [colour, { bands, lines, feet }] of shapes) {
    ctx.fillStyle = ctx.strokeStyle = ink(colour);
    ctx.globalAlpha = 0.12;
    ctx.fill(bands);
    // The more lines there are, the fainter they are drawn, so that they don't hide the series either.
    ctx.globalAlpha = clamp(box.width / px / (20 * count), 0.12, 1);
    ctx.stroke(lines);
    ctx.globalAlpha = 1;
    ctx.fill(feet);
  }
}
