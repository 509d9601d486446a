// The cursor of every uPlot chart, and zooming by pointer or keyboard.

import uPlot from 'uplot';
import { clamp } from './clamp';
import type { Span } from './time';
import type { Zone } from './zone';

export interface Controls {
  /** The milliseconds in one unit of the x axis. */
  unitMs: number;
  /** Absent if the x axis isn't time. */
  onZoom: ((span: Span) => void) | undefined;
  /** Called with the cursor's time on Enter, unless a range is selected. */
  onPick?: ((ms: number) => void) | undefined;
}

const clearSelection = (plot: uPlot) => plot.setSelect({ left: 0, top: 0, width: 0, height: 0 }, false);

/** The options that all charts have in common. Charts whose x axis is time share their cursor. */
export function commonOptions({ unitMs, onZoom }: Controls, zone: Zone, hooks: uPlot.Hooks.Arrays) {
  const zoom = (plot: uPlot) => {
    const { left, width } = plot.select;
    if (width < 4) return;
    const ms = (x: number) => plot.posToVal(x, 'x') * unitMs;
    clearSelection(plot);
    onZoom?.({ fromMs: ms(left), toMs: ms(left + width) });
  };
  // Only one chart handles the zoom. Otherwise each would add a history entry.
  const pub = (type: string) => type === 'mousemove' || type === 'mouseleave';
  return {
    legend: { show: false },
    tzDate: (x: number) =>
      zone === 'local' ? new Date(x * unitMs) : uPlot.tzDate(new Date(x * unitMs), zone),
    cursor: {
      ...(onZoom && { sync: { key: String(unitMs), filters: { pub } } }),
      drag: { x: !!onZoom, y: false, setScale: false },
      points: { show: false },
      y: false,
    },
    hooks: { ...hooks, setSelect: [zoom] },
  };
}

/** The index at which a chart's selection by keyboard began. */
const anchors = new WeakMap<uPlot, number>();

/**
 * Arrow keys move the cursor at the height `top`, and select a range with Shift. Enter zooms into that range or picks
 * the cursor's time.
 */
export function handleKey(event: KeyboardEvent, plot: uPlot, top: number, controls: Controls) {
  // Alt and an arrow is the browser's Back.
  if (event.altKey || event.metaKey) return;
  const { unitMs, onZoom, onPick } = controls;
  const [stops, anchor] = [plot.data[0], anchors.get(plot)];
  const current = (plot.cursor.left ?? -1) < 0 ? null : (plot.cursor.idx ?? null);
  const x = (stop: number) => clamp(plot.valToPos(stops[stop] ?? 0, 'x'), 0, plot.over.clientWidth);
  const ms = (stop: number) => (stops[stop] ?? 0) * unitMs;
  if (event.key === 'ArrowLeft' || event.key === 'ArrowRight') {
    const by = (event.key === 'ArrowLeft' ? -1 : 1) * Math.max(1, Math.round(stops.length / 100));
    const next = current === null ? stops.length - 1 : clamp(current + by, 0, stops.length - 1);
    if (event.shiftKey && onZoom) anchors.set(plot, anchor ?? current ?? next);
    else anchors.delete(plot);
    const [from, to] = [x(anchors.get(plot) ?? next), x(next)];
    plot.setCursor({ left: to, top });
    const height = plot.over.clientHeight;
    plot.setSelect({ left: Math.min(from, to), top: 0, width: Math.abs(to - from), height }, false);
  } else if (event.key === 'Enter' && current !== null && anchor !== undefined && anchor !== current) {
    anchors.delete(plot);
    onZoom?.({ fromMs: ms(Math.min(anchor, current)), toMs: ms(Math.max(anchor, current)) });
  } else if (event.key === 'Enter' && current !== null && onPick) {
    onPick(ms(current));
  } else if (event.key === 'Escape' && current !== null) {
    anchors.delete(plot);
    clearSelection(plot);
    plot.setCursor({ left: -10, top: -10 });
  } else return;
  event.preventDefault();
  event.stopPropagation();
}
