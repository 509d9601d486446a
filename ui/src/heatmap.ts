// Draws the buckets of a histogram as a heatmap.

import type uPlot from 'uplot';
import { variable } from './colours';
import type { Heatmap, Matrix } from './matrix';
import { formatValue, type Unit } from './units';

/** The row at a relative height in the chart. Row 0 is at the bottom. */
export function rowAt(heat: Heatmap, yShare: number): number {
  return Math.min(heat.bounds.length - 1, Math.max(0, Math.floor((1 - yShare) * heat.bounds.length)));
}

export function boundText(heat: Heatmap, row: number, unit: Unit): string {
  const lower = row > 0 ? formatValue(heat.bounds[row - 1] ?? 0, unit) : undefined;
  const upper = heat.bounds[row] ?? 0;
  if (upper === Number.POSITIVE_INFINITY) return lower ? `over ${lower}` : 'all';
  return lower ? `${lower} to ${formatValue(upper, unit)}` : `up to ${formatValue(upper, unit)}`;
}

/** Counts differ by orders of magnitude, so opacity follows their square root. */
function strongest(heat: Heatmap): number {
  let max = 0;
  for (const row of heat.cells) for (const value of row) if (value !== null && value > max) max = value;
  return Math.sqrt(max);
}

export function drawHeatmap(plot: uPlot, { grid }: Matrix, heat: Heatmap) {
  const { ctx } = plot;
  const max = strongest(heat);
  if (max === 0) return;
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
      ctx.globalAlpha = 0.08 + 0.92 * (Math.sqrt(value) / max);
      // A value stands for the step before it. Whole pixels leave no seams.
      const left = Math.round(x(at - 1));
      ctx.fillRect(left, top, Math.round(x(at)) - left, height);
    }
  }
  ctx.restore();
}
