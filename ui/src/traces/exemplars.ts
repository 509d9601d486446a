// Chooses the exemplars that a chart shows.

import type { Labels } from '../api';
import type { SeriesExemplars } from '../openapi';
import { traceIdOf } from './ids';

export interface Exemplar {
  value: number;
  atMs: number;
  labels: Labels;
  traceId: string | undefined;
}

export const MAX_MARKERS = 150;
/** Markers are at least this far apart, so that each can be clicked. */
const SPACING_PX = 14;

/**
 * Returns whether a query's result has the same unit as its exemplars. Any arithmetic in the query is assumed
 * to change the unit.
 */
export const keepsUnit = (expression: string) =>
  !/[-+*/^%]/.test(expression.replace(/"(?:[^"\\]|\\.)*"|'[^']*'|`[^`]*`|\[[^\]]*\]/g, ''));

/** The exemplars of the series that contribute to one of the `drawn` series, with the highest first. */
export function exemplarsOf(found: SeriesExemplars[], drawn: Labels[]): Exemplar[] {
  const contributes = (series: Labels) =>
    drawn.some((line) =>
      Object.entries(line).every(([name, value]) => name === 'le' || (series[name] ?? value) === value),
    );
  return found
    .flatMap(({ seriesLabels, exemplars }) => (contributes(seriesLabels) ? exemplars : []))
    .map(({ labels, value, timestamp }) => ({
      labels,
      value: Number(value),
      atMs: timestamp * 1e3,
      traceId: traceIdOf(labels['trace_id'] ?? labels['traceID'] ?? labels['traceId'] ?? ''),
    }))
    .filter(({ value }) => Number.isFinite(value))
    .sort((a, b) => b.value - a.value);
}

/** Drops each marker that is too close to an earlier one. */
export function spaced<Marker extends { x: number; y: number }>(markers: Marker[]): Marker[] {
  const kept: Marker[] = [];
  for (const marker of markers) {
    if (kept.length === MAX_MARKERS) break;
    if (
      kept.every(({ x, y }) => Math.abs(x - marker.x) >= SPACING_PX || Math.abs(y - marker.y) >= SPACING_PX)
    )
      kept.push(marker);
  }
  return kept;
}
