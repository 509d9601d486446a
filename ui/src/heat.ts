// Draws how many observations fell between which bounds, as cells of a chart.

import type uPlot from 'uplot';
import { variable } from './colours';
import type { Heat, Matrix } from './matrix';
import { show, type Unit } from './units';

/** The row of a height: 0 is at the bottom. */
export function rowAt(heat: Heat, yShare: number): number {
  return Math.min(heat.bounds.length - 1, Math.max(0, Math.floor((1 - yShare) * heat.bounds.length)));
}

export function boundText(heat: Heat, row: number, unit: Unit): string {
  const lower = row > 0 ? show(heat.bounds[row - 1] ?? 0, unit) : undefined;
  const upper = heat.bounds[row] ?? 0;
  if (upper === Number.POSITIVE_INFINITY) return lower ? `over ${lower}` : 'all';
  return lower ? `${lower} to ${show(upper, unit)}` : `up to ${show(upper, unit)}`;
}

/** Few and many are told apart best by the root: counts differ by orders of magnitude. */
function strongest(heat: Heat): number {
  let most = 0;
  for (const row of heat.cells) for (const value of row) if (value !== null && value > most) most = value;
  return Math.sqrt(most);
}

export function drawHeat(plot: uPlot, { grid }: Matrix, heat: Heat) {
  const { ctx } = plot;
  const most = strongest(heat);
  if (most === 0) return;
  const x = (step: number) => plot.valToPos(grid.start + step * grid.step, 'x', true);
  ctx.save();
  ctx.beginPath();
  ctx.rect(plot.bbox.left, plot.bbox.top, plot.bbox.width, plot.bbox.height);
  ctx.clip();
  ctx.fillStyle = variable('--heat');
  for (const [row, values] of heat.cells.entries()) {
    const top = Math.round(plot.valToPos(row + 1, 'y', true));
    const height = Math.round(plot.valToPos(row, 'y', true)) - top;
    for (const [at, value] of values.entries()) {
      if (!value) continue;
      ctx.globalAlpha = 0.08 + 0.92 * (Math.sqrt(value) / most);
      // A value stands for the step before it. Whole pixels leave no seams.
      const left = Math.round(x(at - 1));
      ctx.fillRect(left, top, Math.round(x(at)) - left, height);
    }
  }
  ctx.restore();
}
