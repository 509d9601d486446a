// Stacks the series of a chart.

import type { Heights } from './paint';

export interface Stacked {
  /** The heights at which the line is drawn. */
  top: Heights;
  /** The heights at which the line's area ends. */
  base?: Heights | undefined;
  /**
   * The top of a stacked area. In a gap below another series, the outline equals `base`, so that the stack
   * has no hole.
   */
  outline?: Heights;
}

/**
 * Stacks each line on the previous one. Where a line has no sample of its own, its previous value is used for
 * the lines above it.
 */
export function stack(lines: Stacked[], isPercent = false) {
  const sums = new Array<number>(lines[0]?.top.length ?? 0).fill(0);
  for (const line of lines) {
    let held = 0;
    line.base = [...sums];
    line.top = line.top.map((value, at) => {
      if (value !== undefined) held = value ?? 0;
      sums[at] = (sums[at] ?? 0) + held;
      return typeof value === 'number' ? sums[at] : value;
    });
  }
  const shares = (heights: Heights) =>
    heights.map((value, at) => (typeof value === 'number' ? value / Math.abs(sums[at] || Infinity) : value));
  let above: Heights = [];
  for (const line of [...lines].reverse()) {
    if (isPercent) [line.top, line.base] = [shares(line.top), shares(line.base ?? [])];
    line.outline = line.top.map((value, at) =>
      value === null && typeof above[at] === 'number' ? line.base?.[at] : value,
    );
    above = line.outline.map((value, at) => value ?? above[at]);
  }
}

/** Stacks positive values upwards from zero, and negative ones downwards. A line with both becomes two. */
export function stackedBySign<Line extends Stacked>(lines: Line[]): (Line & Stacked)[] {
  return [1, -1].flatMap((sign) => {
    const isOwn = (value: Heights[number]) => sign * (value ?? 0) > 0;
    const parts = lines
      .filter(({ top }) => top.some(isOwn) || (sign > 0 && top.length > 0 && !top.some(Boolean)))
      .map((line) => ({ ...line, top: line.top.map((value) => (value && !isOwn(value) ? 0 : value)) }));
    stack(parts);
    return parts;
  });
}
