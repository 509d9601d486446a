// Uses uPlot to draw the axes, the cursor's line and the selection of a chart. A `Picture` paints what lies
// between the axes.

import type { ComponentChildren } from 'preact';
import uPlot from 'uplot';
import { type Axis, type Tick, timeTicks } from './axes';
import { clamp } from './clamp';
import { variable } from './colours';
import { type Ink, type Mark, paintMarks } from './marks';
import type { Area, Canvas } from './paint';
import type { Span } from './time';
import { widthOf } from './width';
import type { Zone } from './zone';

export interface Picture {
  /** Where the cursor stops, in ascending order. */
  stops: number[];
  /** Arrow keys visit every stop, however many there are. */
  isSparse?: boolean;
  /** The default x axis is time in milliseconds. */
  xAxis?: Axis;
  axes: Axis[];
  hasGrid: boolean;
  /**
   * The number of CSS pixels that the picture may paint beyond the right end of the x axis, so that a point
   * there is not cut off.
   */
  overhang?: number;
  paint?: (canvas: Canvas) => void;
  /**
   * Renders the tooltip at a stop. `share` is the pointer's height, from 0 at the bottom to 1 at the top, and
   * is undefined if the keyboard controls the cursor.
   */
  tooltip?: (stop: number, share: number | undefined) => ComponentChildren;
  /** The exact values, which scripts can read from the element. */
  series: { name: string; times: number[]; values: unknown[] }[];
}

export interface Scene {
  picture: Picture;
  span: Span;
  zone: Zone;
  marks: Mark[];
  ink: Ink;
  width: number;
  height: number;
}

const FONT_SIZE = 11;
const FONT = `${FONT_SIZE}px system-ui, sans-serif`;
const TITLE_SIZE = 16;

/** An axis in the form that uPlot needs. `look` holds the settings that uPlot can't change afterwards. */
interface Ruler {
  look: uPlot.Axis;
  ticks: Tick[];
  size: number;
}

function layoutOf({ picture: { axes, xAxis, hasGrid }, span, zone, width, height }: Scene) {
  const look = (isGrid: boolean): uPlot.Axis => ({
    stroke: variable('--muted'),
    font: FONT,
    grid: { show: isGrid && hasGrid, stroke: variable('--grid'), width: 1 },
    ticks: { show: false },
    gap: 4,
    space: 1,
  });
  const fitted = (axis: Axis, count: number, room: number) => {
    const most = Math.max(4, Math.floor(room / 6.5));
    const cut = (label: string) => (label.length > most ? `${label.slice(0, most - 1)}…` : label);
    return axis.ticks(count).map(({ at, label }) => ({ at, label: cut(label) }));
  };
  const ys = axes.map((axis, at): Ruler => {
    const ticks = fitted(axis, (height - 30) / 30, width * 0.35);
    const hasTitle = axis.title && height >= 110 && width >= 300;
    return {
      look: {
        ...look(at === 0),
        ...(hasTitle && { label: axis.title ?? '', labelFont: FONT, labelSize: TITLE_SIZE }),
        scale: 'y',
        show: axis.side !== 'hidden' && width >= 120,
        side: axis.side === 'right' ? 1 : 3,
      },
      // All axes share one scale from 0 to 1, because uPlot draws no ticks for very small and large values.
      ticks: ticks.map((tick) => ({ ...tick, at: (tick.at - axis.min) / (axis.max - axis.min) })),
      size: Math.ceil(Math.max(0, ...ticks.map(({ label }) => widthOf(label, FONT_SIZE)))) + 10,
    };
  });
  // Half of the last label extends beyond the axis and needs room there. The label is wider if it shows
  // seconds or a unit.
  const isWide = xAxis || (span.toMs - span.fromMs) / width < 1_000;
  const right = axes.some(({ side }) => side === 'right') ? 0 : isWide ? 28 : 16;
  const taken = ys.reduce((sum, y) => sum + (y.look.show ? y.size + (y.look.labelSize ?? 0) : 0), right);
  const x: Ruler = {
    look: { ...look(false), show: height >= 70 },
    ticks: xAxis ? fitted(xAxis, width / 110, 110) : timeTicks(span, Math.max(1, width - taken), zone),
    size: 22,
  };
  const padding: uPlot.Padding = [8, right, height >= 70 ? 0 : 6, 0];
  const range: [number, number] = xAxis ? [xAxis.min, xAxis.max] : [span.fromMs, span.toMs];
  const rulers = [x, ...ys];
  return { rulers, padding, range, shape: JSON.stringify([rulers.map(({ look }) => look), padding, !xAxis]) };
}

export interface Listeners {
  onDraw: (area: Area) => void;
  /**
   * Called with the cursor's position, in CSS pixels from the corner of the area. `left` is negative if there
   * is no cursor.
   */
  onCursor: (left: number, top: number) => void;
  onSelect: (span: Span) => void;
}

/**
 * Draws the successive scenes of a chart. The uPlot instance is reused where possible, so that a refresh
 * doesn't interrupt a user who is dragging or reading values.
 */
export class Frame {
  private plot: uPlot | undefined;
  private shown: { scene: Scene; layout: ReturnType<typeof layoutOf> } | undefined;
  private alive = new AbortController();

  constructor(
    private readonly into: HTMLElement,
    private readonly listeners: Listeners,
  ) {}

  show(scene: Scene) {
    const layout = layoutOf(scene);
    const data: uPlot.AlignedData = [layout.range, [0, 1]];
    if (this.plot && this.shown?.layout.shape === layout.shape) {
      Object.assign(this.shown, { scene, layout });
      this.plot.setSize(scene);
      this.plot.setData(data);
      return;
    }
    this.clear();
    this.shown = { scene, layout };
    this.plot = new uPlot(this.optionsOf(this.shown), data, this.into);
  }

  clear() {
    this.alive.abort();
    this.alive = new AbortController();
    this.plot?.destroy();
    this.plot = this.shown = undefined;
    this.listeners.onCursor(-1, 0);
  }

  /** Puts the cursor at a value of the x axis, and selects from `anchor` to it. Without a value, it removes both. */
  point(x?: number, anchor = x) {
    const { plot } = this;
    if (!plot) return;
    const { clientWidth, clientHeight: height } = plot.over;
    const [to = 0, from = 0] = [x, anchor].map((each) =>
      clamp(plot.valToPos(each ?? 0, 'x'), 0, clientWidth),
    );
    plot.setCursor(x === undefined ? { left: -10, top: -10 } : { left: to, top: 0 });
    plot.setSelect({ left: Math.min(from, to), top: 0, width: Math.abs(to - from), height }, false);
  }

  private optionsOf(shown: NonNullable<Frame['shown']>): uPlot.Options {
    const { signal } = this.alive;
    const { onDraw, onCursor, onSelect } = this.listeners;
    const isTime = !shown.scene.picture.xAxis;
    const ticksOf = (at: number) => shown.layout.rulers[at]?.ticks ?? [];
    const draw = ({ ctx, bbox: box }: uPlot) => {
      if (signal.aborted) return;
      const { picture, marks, ink } = shown.scene;
      const px = devicePixelRatio;
      const canvas = { ctx, ...areaOf(box, 1, shown.layout.range, picture) };
      const clipped = (paint: () => void, overhang: number) => {
        ctx.save();
        ctx.beginPath();
        ctx.rect(box.left, box.top - px, box.width + overhang * px, box.height + 2 * px);
        ctx.clip();
        paint();
        ctx.restore();
      };
      clipped(() => picture.paint?.(canvas), picture.overhang ?? 0);
      if (isTime) clipped(() => paintMarks(canvas, marks, ink), 4);
      onDraw(areaOf(box, px, shown.layout.range, picture));
    };
    const select = (plot: uPlot) => {
      const { left, width } = plot.select;
      if (width < 4 || signal.aborted) return;
      plot.setSelect({ left: 0, top: 0, width: 0, height: 0 }, false);
      onSelect({ fromMs: plot.posToVal(left, 'x'), toMs: plot.posToVal(left + width, 'x') });
    };
    // uPlot would leave this listener on the document for ever if the chart were removed during a drag.
    const mouseup: uPlot.Cursor.MouseListenerFactory = (_, target, listener) => {
      target.addEventListener('mouseup', listener, { once: true, signal });
      return null;
    };
    // Charts over time share their cursor, so only the cursor's events are published. If a zoom were shared
    // too, each chart would add a history entry.
    const pub = (type: string) => type === 'mousemove' || type === 'mouseleave';
    return {
      width: shown.scene.width,
      height: shown.scene.height,
      padding: shown.layout.padding,
      legend: { show: false },
      series: [{}, { paths: () => null, points: { show: false } }],
      scales: { x: { time: false, range: () => shown.layout.range }, y: { range: () => [0, 1] } },
      axes: shown.layout.rulers.map(({ look }, at) => ({
        ...look,
        splits: () => ticksOf(at).map((tick) => tick.at),
        values: () => ticksOf(at).map((tick) => tick.label),
        size: () => shown.layout.rulers[at]?.size ?? 0,
      })),
      cursor: {
        ...(isTime && { sync: { key: 'time', filters: { pub } } }),
        bind: { mouseup },
        drag: { x: isTime, y: false, setScale: false },
        points: { show: false },
        y: false,
      },
      hooks: {
        draw: [draw],
        setSelect: [select],
        setCursor: [({ cursor: { left = -1, top = 0 } }) => onCursor(left, top)],
      },
    };
  }
}

/** `pixels` is the number of canvas pixels in one pixel of the returned area. */
function areaOf(bbox: uPlot.BBox, pixels: number, [from, to]: [number, number], { axes }: Picture): Area {
  const [left, top] = [bbox.left / pixels, bbox.top / pixels];
  const [width, height] = [bbox.width / pixels, bbox.height / pixels];
  return {
    box: { left, top, width, height },
    x: (value) => left + ((value - from) / (to - from)) * width,
    // The position is clamped, because a canvas doesn't draw a path that has a point very far outside it.
    y: (position, axis = axes[0]) =>
      axis ? top + clamp((axis.max - position) / (axis.max - axis.min), -1e3, 1e3) * height : top,
  };
}
