// Axes, a cursor, a tooltip and zooming, by uPlot. The panel paints what lies between the axes.

import type { ComponentChildren } from 'preact';
import { useLayoutEffect, useRef, useState } from 'preact/hooks';
import uPlot from 'uplot';
import { clamp } from '../../clamp';
import { variable } from '../../colours';
import { commonOptions, handleKey } from '../../cursor';
import { zoomTo } from '../../time';
import { spaced } from '../../traces/exemplars';
import { type Marker, Markers } from '../../traces/markers';
import type { Zone } from '../../zone';
import { text } from '../read';
import { dateText } from './dates';
import type { Shown } from './fields';
import type { Colour } from './palette';
import { exact, Swatch, type ViewProps, widthOf } from './parts';
import { type Axis, timeStep } from './scales';
import type { Samples } from './series';
import { joined } from './units';

/** Positions are in the canvas's pixels. */
export interface Canvas {
  ctx: CanvasRenderingContext2D;
  box: uPlot.BBox;
  x: (value: number) => number;
  y: (position: number, axis: Axis) => number;
}

export interface Picture {
  /** Where the cursor stops, in ascending order. */
  stops: number[];
  /** Without it, the x axis is the dashboard's time range. */
  xAxis?: Axis;
  axes: Axis[];
  hasGrid: boolean;
  /** How many CSS pixels it may paint beyond the right end of the x axis, so that a point there is whole. */
  overhang?: number;
  paint: (canvas: Canvas) => void;
  /** `share` is the pointer's height from 0 at the bottom to 1. A keyboard has none. */
  tooltip: (stop: number, share: number | undefined) => ComponentChildren;
  /** The first ones get the room if there are many. `share` is the height, as for `tooltip`. */
  exemplars?: (Pick<Marker, 'exemplar' | 'text'> & { share: number })[];
  /** The exact values, which scripts can read from the element. */
  series: { name: string; times: number[]; values: Samples }[];
}

interface Cursor {
  stop: number;
  share: number | undefined;
  left: number;
  top: number;
}

const FONT_SIZE = 11;
const FONT = `${FONT_SIZE}px system-ui, sans-serif`;
const MAX_TOOLTIP_ROWS = 16;

interface TooltipRow {
  name: string;
  shown: Shown;
  colour: Colour;
  isNearest?: boolean;
}

export function Readout({ heading, rows }: { heading: string; rows: TooltipRow[] }) {
  // The row under the pointer is never among those that are left out.
  const kept = rows.filter((row, at) => at < MAX_TOOLTIP_ROWS || row.isNearest);
  return (
    <>
      <div class="faint">{heading}</div>
      {kept.map(({ name, shown, colour, isNearest }, at) => (
        <div key={at} class={isNearest ? 'dp-row dp-nearest' : 'dp-row'} {...exact(shown.value)}>
          <Swatch colour={colour} />
          <bdi>{name}</bdi>
          <b>{joined(shown)}</b>
          {(isNearest || rows.length === 1) && String(shown.value) !== shown.text && (
            <small class="faint">{String(shown.value)}</small>
          )}
        </div>
      ))}
      {rows.length === 0 && <div>no value</div>}
      {rows.length > kept.length && <div class="faint">and {rows.length - kept.length} more</div>}
    </>
  );
}

function axesOf({ axes, xAxis, hasGrid }: Picture, zone: Zone, width: number, height: number) {
  const look = (isGrid: boolean) => ({
    stroke: variable('--muted'),
    font: FONT,
    grid: { show: isGrid && hasGrid, stroke: variable('--grid'), width: 1 },
    ticks: { show: false },
    gap: 4,
  });
  const marked = (axis: Axis, count: number, room: number) => {
    const ticks = axis.ticks(count);
    const most = Math.max(4, Math.floor(room / 6.5));
    const labels = ticks.map(({ label }) => (label.length > most ? `${label.slice(0, most - 1)}…` : label));
    return { splits: () => ticks.map(({ at }) => at), values: () => labels, labels };
  };
  const clock: uPlot.Axis = {
    space: 1,
    incrs: (_, _axis, min, max, room) => [timeStep(max - min, room)],
    values: (_, splits, _axis, _space, step) =>
      splits.map((ms) => {
        const isDay = step >= 86_400e3 || dateText(ms, 'HHmmss', zone) === '000000';
        return dateText(ms, isDay ? 'MM-DD' : step < 60e3 ? 'HH:mm:ss' : 'HH:mm', zone);
      }),
  };
  const x = {
    ...look(false),
    show: height >= 70,
    size: 22,
    ...(xAxis ? marked(xAxis, width / 110, 110) : clock),
  };
  const ys = axes.map((axis, at): uPlot.Axis => {
    const { labels, ...ticks } = marked(axis, (height - 30) / 30, width * 0.35);
    const title =
      axis.title && height >= 110 && width >= 300
        ? { label: axis.title, labelFont: FONT, labelSize: 16 }
        : {};
    return {
      ...look(at === 0),
      ...ticks,
      ...title,
      scale: `y${at}`,
      show: axis.side !== 'hidden' && width >= 120,
      side: axis.side === 'right' ? 1 : 3,
      space: 1,
      size: Math.ceil(Math.max(0, ...labels.map((label) => widthOf(label, FONT_SIZE)))) + 10,
    };
  });
  return [x, ...ys];
}

function paint(plot: uPlot, picture: Picture) {
  const { ctx, bbox: box } = plot;
  const { min = 0, max = 1 } = plot.scales['x'] ?? {};
  ctx.save();
  ctx.beginPath();
  const overhang = (picture.overhang ?? 0) * devicePixelRatio;
  ctx.rect(box.left, box.top - devicePixelRatio, box.width + overhang, box.height + 2 * devicePixelRatio);
  ctx.clip();
  picture.paint({
    ctx,
    box,
    x: (value) => box.left + ((value - min) / (max - min)) * box.width,
    // A canvas drops a path with a point that is very far away.
    y: (position, axis) =>
      box.top + clamp((axis.max - position) / (axis.max - axis.min), -1e3, 1e3) * box.height,
  });
  ctx.restore();
}

const controlsOf = ({ xAxis }: Picture) => ({ unitMs: 1, onZoom: xAxis ? undefined : zoomTo });

function markersOf(plot: uPlot, { exemplars = [] }: Picture): Marker[] {
  const { offsetLeft, offsetTop, clientWidth, clientHeight } = plot.over;
  const markers = exemplars.flatMap(({ share, ...marker }) => {
    const x = plot.valToPos(marker.exemplar.atMs, 'x');
    if (!(x >= 0 && x <= clientWidth && share >= 0)) return [];
    return [
      {
        ...marker,
        x: offsetLeft + x,
        y: offsetTop + Math.max(0, 1 - share) * clientHeight,
        isAbove: share > 1,
      },
    ];
  });
  return spaced(markers);
}

function create(
  into: HTMLElement,
  picture: Picture,
  view: ViewProps,
  onReady: (plot: uPlot) => void,
  onCursor: (plot: uPlot) => void,
): uPlot {
  const { span, width, height, context } = view;
  const { axes, xAxis, stops } = picture;
  const fixed = (min: number, max: number) => ({ range: (): [number, number] => [min, max] });
  const options: uPlot.Options = {
    width,
    height,
    ms: 1,
    padding: [8, axes.some(({ side }) => side === 'right') ? 0 : xAxis ? 28 : 16, height >= 70 ? 0 : 6, 0],
    series: [{}, ...axes.map((_, at) => ({ scale: `y${at}`, paths: () => null, points: { show: false } }))],
    scales: {
      x: xAxis ? { time: false, ...fixed(xAxis.min, xAxis.max) } : fixed(span.fromMs, span.toMs),
      ...Object.fromEntries(axes.map(({ min, max }, at) => [`y${at}`, fixed(min, max)])),
    },
    axes: axesOf(picture, context.zone, width, height),
    ...commonOptions(controlsOf(picture), context.zone, {
      ready: [onReady],
      setCursor: [onCursor],
      draw: [(plot) => paint(plot, picture)],
    }),
  };
  return new uPlot(options, [stops, ...axes.map(() => stops.map(() => 0))], into);
}

/** Floats beside the cursor, within the window, because a small panel has no room for it. */
function Tooltip({ cursor, children }: { cursor: Cursor; children: ComponentChildren }) {
  const ref = useRef<HTMLDivElement>(null);
  useLayoutEffect(() => {
    const element = ref.current;
    if (!element) return;
    const { offsetWidth: width, offsetHeight: height } = element;
    const left = cursor.left + 16 + width < innerWidth - 16 ? cursor.left + 16 : cursor.left - 16 - width;
    element.style.left = `${Math.max(4, left)}px`;
    element.style.top = `${Math.max(4, Math.min(cursor.top + 12, innerHeight - height - 4))}px`;
  });
  return (
    <div ref={ref} class="dp-tooltip" role="status">
      {children}
    </div>
  );
}

/** The chart is drawn again whenever `picture` changes. */
export function Plot({ picture, view }: { picture: Picture; view: ViewProps }) {
  const { width, height, span, panel, context } = view;
  const box = useRef<HTMLDivElement>(null);
  const plot = useRef<uPlot>(undefined);
  const input = useRef<'pointer' | 'keys' | null>(null);
  const [cursor, setCursor] = useState<Cursor>();
  const [markers, setMarkers] = useState<Marker[]>();
  useLayoutEffect(() => {
    const into = box.current;
    if (!into?.parentElement || width < 20 || height < 20) return;
    Object.assign(into.parentElement, { series: picture.series });
    const onReady = (ready: uPlot) =>
      setMarkers(picture.exemplars?.length ? markersOf(ready, picture) : undefined);
    const created = create(into, picture, view, onReady, ({ cursor: { left = -1, top = 0, idx }, over }) => {
      if (!input.current || left < 0 || idx === null || idx === undefined) return setCursor(undefined);
      const place = over.getBoundingClientRect();
      const share = input.current === 'pointer' ? 1 - top / place.height : undefined;
      setCursor({ stop: idx, share, left: place.left + left, top: place.top + top });
    });
    plot.current = created;
    return () => created.destroy();
  }, [picture, width, height, span.fromMs, span.toMs]);
  const leave = () => {
    input.current = null;
    setCursor(undefined);
  };
  const point = () => {
    input.current = 'pointer';
  };
  return (
    <div
      class="dp-plot"
      role="group"
      tabIndex={0}
      aria-label={`Chart: ${context.interpolate(text(panel['title']))}. Arrow keys read values.`}
      style={{ width: `${width}px`, height: `${height}px` }}
      onKeyDown={(event) => {
        input.current = 'keys';
        if (plot.current) handleKey(event, plot.current, 0, controlsOf(picture));
      }}
      onPointerMove={point}
      onPointerUp={point}
      onMouseLeave={leave}
      onBlur={leave}
    >
      <div ref={box} aria-hidden="true" />
      {markers && <Markers markers={markers} zone={context.zone} />}
      {cursor && cursor.stop < picture.stops.length && (
        <Tooltip cursor={cursor}>{picture.tooltip(cursor.stop, cursor.share)}</Tooltip>
      )}
    </div>
  );
}
