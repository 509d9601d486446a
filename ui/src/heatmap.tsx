// The picture of a heatmap.

import { rowAxis, type Tick } from './axes';
import { clamp } from './clamp';
import { variable } from './colours';
import type { Picture } from './plot';
import { momentText, Readout } from './tooltip';
import type { Zone } from './zone';

export interface Cells {
  /** The end of each column. */
  times: number[];
  stepMs: number;
  /** The rows from the bottom up. A name says what the row counts, such as `100 ms to 250 ms`. */
  rows: { name: string; cells: (number | null)[] }[];
  /** Row `n` lies between `n` and `n + 1`. */
  labels: Tick[];
}

interface Shading {
  /** The values of the faintest and the strongest colour. */
  min: number;
  max: number;
  isDrawn: (value: number) => boolean;
  written: (value: number) => string;
}

/** Counts differ by orders of magnitude, so the opacity follows their square root. */
const opacity = (share: number) => 0.1 + 0.9 * Math.sqrt(clamp(share, 0, 1));

/** Returns the CSS colour for a share from 0 (faintest) to 1 (strongest). */
export const heatColour = (share: number) =>
  `color-mix(in srgb, var(--heat) ${Math.round(100 * opacity(share))}%, transparent)`;

export function heatPicture({ times, stepMs, rows, labels }: Cells, shading: Shading, zone: Zone): Picture {
  const { min, max, isDrawn, written } = shading;
  const shareOf = (value: number) => (max > min ? (value - min) / (max - min) : 1);
  return {
    stops: times.map((time) => time - stepMs / 2),
    axes: [rowAxis(rows.length, labels)],
    hasGrid: false,
    paint({ ctx, x, y }) {
      ctx.fillStyle = variable('--heat');
      const isDense = x(stepMs) - x(0) < 1;
      rows.forEach(({ cells }, row) => {
        // Round to whole pixels, so that there are no seams. Large cells have a gap between them.
        const top = Math.round(y(row + 1));
        const height = Math.round(y(row)) - top;
        cells.forEach((value, at) => {
          if (value === null || !isDrawn(value)) return;
          const left = Math.round(x((times[at] ?? 0) - stepMs));
          const width = Math.round(x(times[at] ?? 0)) - left;
          // Clear the pixel first, because cells that share a pixel would otherwise add up to a darker
          // stripe.
          if (isDense) ctx.clearRect(left, top, 1, Math.max(1, height));
          ctx.globalAlpha = opacity(shareOf(value));
          ctx.fillRect(
            left,
            top,
            Math.max(1, width - Number(width > 8)),
            Math.max(1, height - Number(height > 6)),
          );
        });
      });
    },
    tooltip(stop, share) {
      const pointed =
        share === undefined ? undefined : rows[clamp(Math.floor(share * rows.length), 0, rows.length - 1)];
      const listed = pointed ? [pointed] : rows.filter(({ cells }) => cells[stop]).reverse();
      const found = listed.flatMap(({ name, cells }) => {
        const value = cells[stop] ?? null;
        if (value === null) return [];
        const text = written(value);
        const exact = listed.length === 1 && String(value) !== text ? String(value) : undefined;
        return [{ name, colour: heatColour(shareOf(value)), text, exact }];
      });
      return <Readout heading={momentText(times[stop] ?? 0, zone)} rows={found} />;
    },
    series: rows.map(({ name, cells }) => ({ name, times, values: cells })),
  };
}
