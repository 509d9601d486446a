// Paints lines, areas and dots between the axes of a chart.

import type { Axis } from './axes';

/** The rectangle between the axes, and where values lie in it. */
export interface Area {
  box: { left: number; top: number; width: number; height: number };
  x: (value: number) => number;
  /** Converts a position on `axis`, by default the first axis, to a y coordinate. */
  y: (position: number, axis?: Axis) => number;
}

/** Positions are in the canvas's pixels. */
export interface Canvas extends Area {
  ctx: CanvasRenderingContext2D;
}

/**
 * The heights of a series at each time. `undefined` marks a time at which only other series have a sample.
 * Unlike null, it doesn't break the line.
 */
export type Heights = (number | null | undefined)[];

export type Point = [x: number, top: number, base: number];

/** The parts of a line between its gaps. It also breaks where samples are more than `longestMs` apart. */
export function runsOf(
  times: number[],
  tops: Heights,
  place: (ms: number, top: number, at: number) => Point,
  longestMs = Infinity,
): Point[][] {
  const runs: Point[][] = [];
  let lastMs: number | undefined;
  tops.forEach((top, at) => {
    if (top === null) lastMs = undefined;
    if (typeof top !== 'number') return;
    const ms = times[at] ?? 0;
    if (lastMs === undefined || ms - lastMs > longestMs) runs.push([]);
    runs.at(-1)?.push(place(ms, top, at));
    lastMs = ms;
  });
  return runs;
}

/** Returns the points that have no neighbour. A line alone would not show them. */
export const isolated = (runs: Point[][]) => runs.filter((run) => run.length === 1).flat();

export function paintDots({ ctx }: Canvas, points: Point[], size: number) {
  ctx.beginPath();
  for (const [x, y] of points) {
    ctx.moveTo(x, y);
    ctx.arc(x, y, (size * devicePixelRatio) / 2, 0, 2 * Math.PI);
  }
  ctx.fill();
}

export function paintArea({ ctx }: Canvas, runs: Point[][], opacity: number) {
  ctx.globalAlpha = opacity;
  ctx.beginPath();
  for (const run of runs) {
    ctx.moveTo(run[0]?.[0] ?? 0, run[0]?.[2] ?? 0);
    for (const [x, top] of run) ctx.lineTo(x, top);
    for (const [x, , base] of [...run].reverse()) ctx.lineTo(x, base);
  }
  ctx.fill();
  ctx.globalAlpha = 1;
}

/** Keeps only the first, highest, lowest and last point in each column of pixels, because the others can't be seen. */
export function thinned(run: Point[]): Point[] {
  const kept: Point[] = [];
  let column: Point[] = [];
  for (const [at, point] of run.entries()) {
    column.push(point);
    if (Math.floor(run[at + 1]?.[0] ?? Number.NaN) === Math.floor(point[0])) continue;
    if (column.length > 4) {
      const highest = column.reduce((best, each) => (each[1] < best[1] ? each : best));
      const lowest = column.reduce((best, each) => (each[1] > best[1] ? each : best));
      column = [column[0] ?? point, highest, lowest, point];
    }
    kept.push(...column);
    column = [];
  }
  return kept;
}

/** `width` is in the canvas's pixels, and `dash` in CSS pixels. */
export function paintStroke({ ctx, box }: Canvas, runs: Point[][], width: number, dash: number[] = []) {
  ctx.lineWidth = width;
  ctx.lineJoin = 'round';
  ctx.setLineDash(dash.map((px) => px * devicePixelRatio));
  ctx.beginPath();
  for (const run of runs) {
    ctx.moveTo(run[0]?.[0] ?? 0, run[0]?.[1] ?? 0);
    for (const [x, top] of run.length > 4 * box.width ? thinned(run) : run) ctx.lineTo(x, top);
  }
  ctx.stroke();
  ctx.setLineDash([]);
}
