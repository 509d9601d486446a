// Where the cursor of a chart stands, and where an arrow key moves it.

import { clamp } from './clamp';

export interface Position {
  /** The cursor's position on the x axis. The pointer or a mark can put the cursor between two stops. */
  x: number;
  /** The index of the nearest stop. */
  stop: number;
}

/** Returns the position at `x`, with its nearest stop. `stops` must be in ascending order. */
export function positionAt(stops: number[], x: number): Position {
  let [low, high] = [0, Math.max(0, stops.length - 1)];
  while (high - low > 1) {
    const middle = (low + high) >> 1;
    if ((stops[middle] ?? 0) < x) low = middle;
    else high = middle;
  }
  return { x, stop: x - (stops[low] ?? 0) <= (stops[high] ?? 0) - x ? low : high };
}

/**
 * Moves the cursor by a number of stops, to the left if the number is negative. `halts` are additional x
 * positions. The cursor ends at the first halt that it meets, even if that halt lies beyond the last stop. A
 * halt within `reach` of the cursor is skipped, because the tooltip already shows it.
 */
export function moved(from: Position, by: number, stops: number[], halts: number[], reach: number): Position {
  const ahead = (x: number) => Math.sign(by) * (x - from.x);
  const isBefore = ahead(stops[from.stop] ?? from.x) > reach;
  const stop = isBefore ? from.stop : clamp(from.stop + by, 0, Math.max(0, stops.length - 1));
  const next = isBefore || stop !== from.stop ? { x: stops[stop] ?? from.x, stop } : undefined;
  const [halt] = halts
    .filter((x) => ahead(x) > reach && (!next || ahead(x) < ahead(next.x) - reach))
    .sort((a, b) => ahead(a) - ahead(b));
  return halt === undefined ? (next ?? from) : positionAt(stops, halt);
}
