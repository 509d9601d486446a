// The component of every chart with axes. It can be read and used with a mouse, a finger, a keyboard or a screen reader.

import type { ComponentChildren } from 'preact';
import { useLayoutEffect, useRef, useState } from 'preact/hooks';
import { clamp } from './clamp';
import { isDark, variable } from './colours';
import { moved, type Position, positionAt } from './cursor';
import { type Ink, type Mark, marksNear } from './marks';
import type { Area } from './paint';
import { Frame, type Picture } from './plot_frame';
import { useStore } from './store';
import { type Span, zoomTo } from './time';
import { MarkList, Tooltip } from './tooltip';
import { useWidth } from './width';
import type { Zone } from './zone';

export type { Picture };

/** A chart with this many series is drawn in a separate task, so that input events are handled in between. */
const MANY_SERIES = 50;
/** The tooltip lists the marks within this distance of the cursor. */
const REACH_PX = 6;

const NO_MARKS: Mark[] = [];
const faint: Ink = () => variable('--faint');

export interface Cursor extends Position {
  /**
   * The pointer's height, from 0 at the bottom to 1 at the top. It is undefined if the keyboard controls the
   * cursor.
   */
  share: number | undefined;
}

interface PlotProps {
  /** The chart is drawn again whenever this, `marks` or `ink` changes. */
  picture: Picture;
  span: Span;
  zone: Zone;
  /** Tells screen readers what the chart shows, and what the keys do. */
  label: string;
  class?: string;
  /** If no width is given, the chart fills its parent. */
  width?: number;
  height: number;
  marks?: Mark[];
  ink?: Ink;
  onSelect?: ((span: Span) => void) | undefined;
  /** Called on a click, and on Enter unless a range is selected. */
  onPick?: ((cursor: Cursor) => void) | undefined;
  /** Renders elements on top of the chart. The area is in CSS pixels. */
  overlay?: ((area: Area, cursor: Cursor | undefined) => ComponentChildren) | undefined;
}

/** The state that event handlers need between renders. */
interface Live {
  props: PlotProps;
  frame?: Frame;
  area?: Area;
  /**
   * The device that controls this chart's cursor. The chart follows another chart's cursor only while this is
   * undefined.
   */
  input?: 'pointer' | 'keys' | undefined;
  cursor?: Cursor | undefined;
  /** Where a selection by keyboard began. */
  anchor?: number | undefined;
}

const rangeOf = ({ picture: { xAxis }, span }: PlotProps) => xAxis ?? { min: span.fromMs, max: span.toMs };
const marksOf = ({ picture, marks = NO_MARKS }: PlotProps) =>
  picture.xAxis || marks.length === 0 ? NO_MARKS : marks;

/** Returns the distance on the x axis that one pixel covers. */
function perPixel(props: PlotProps, { box }: Area): number {
  const { min, max } = rangeOf(props);
  return (max - min) / box.width;
}

/**
 * Returns the cursor's position after an arrow key. The first key press puts the cursor on the last stop.
 * Further presses cross the chart in about 100 steps, and halt at marks.
 */
function afterArrow(direction: number, props: PlotProps, area: Area, cursor: Cursor | undefined): Position {
  const { picture, span } = props;
  const { stops, isSparse } = picture;
  if (!cursor) return { x: stops.at(-1) ?? rangeOf(props).max, stop: Math.max(0, stops.length - 1) };
  const halts = marksOf(props)
    .filter(({ fromMs, toMs }) => toMs >= span.fromMs && fromMs <= span.toMs)
    .map(({ fromMs }) => Math.max(fromMs, span.fromMs));
  const stride = isSparse ? 1 : Math.max(1, Math.round(stops.length / 100));
  return moved(cursor, direction * stride, stops, halts, REACH_PX * perPixel(props, area));
}

/** Arrow keys move the cursor, and select a range with Shift. Enter zooms into that range, or picks the cursor's stop. */
function handleKey(event: KeyboardEvent, live: Live, setCursor: (cursor: Cursor) => void) {
  const { props, frame, area, cursor, anchor } = live;
  // Ignore Alt with an arrow key, which is the browser's Back, and the keys that are pressed on a link within
  // the chart.
  if (event.altKey || event.metaKey || event.target !== event.currentTarget || !frame || !area) return;
  const direction = { ArrowLeft: -1, ArrowRight: 1 }[event.key];
  if (direction) {
    const position = afterArrow(direction, props, area, cursor);
    live.input = 'keys';
    live.anchor = event.shiftKey && !props.picture.xAxis ? (anchor ?? cursor?.x ?? position.x) : undefined;
    frame.point(position.x, live.anchor);
    setCursor({ ...position, share: undefined });
  } else if (event.key === 'Enter' && cursor && anchor !== undefined && anchor !== cursor.x) {
    frame.point();
    (props.onSelect ?? zoomTo)({ fromMs: Math.min(anchor, cursor.x), toMs: Math.max(anchor, cursor.x) });
  } else if (event.key === 'Enter' && cursor && props.onPick) {
    props.onPick({ ...cursor, share: undefined });
  } else if (event.key === 'Escape' && cursor) {
    frame.point();
  } else return;
  event.preventDefault();
  event.stopPropagation();
}

function Readings({ props, area, cursor }: { props: PlotProps; area: Area; cursor: Cursor }) {
  const { picture, zone, ink = faint } = props;
  const { left, top, width, height } = area.box;
  const marks = marksNear(marksOf(props), cursor.x, REACH_PX * perPixel(props, area));
  const values = cursor.stop < picture.stops.length && picture.tooltip?.(cursor.stop, cursor.share);
  if (!values && marks.length === 0) return null;
  return (
    <Tooltip
      left={clamp(area.x(cursor.x), left, left + width)}
      top={top + (1 - (cursor.share ?? 1)) * height}
    >
      <MarkList {...{ marks, ink, zone }} />
      {values}
    </Tooltip>
  );
}

export function Plot(props: PlotProps) {
  const { picture, span, zone, height, ink = faint, overlay } = props;
  const marks = marksOf(props);
  const [box, width] = useWidth<HTMLDivElement>(props.width);
  const live = useRef<Live>({ props }).current;
  live.props = props;
  const [, render] = useState({});
  const setCursor = (cursor?: Cursor) => {
    if (cursor || live.cursor) render({});
    live.cursor = cursor;
    if (!cursor) live.anchor = undefined;
  };
  useLayoutEffect(() => {
    if (!box.current) return;
    const frame = new Frame(box.current, {
      onDraw(area) {
        live.area = area;
        if (live.props.overlay) render({});
      },
      onCursor(left, top) {
        const { props, area, input } = live;
        if (!area || !input || left < 0) return setCursor();
        const position = positionAt(props.picture.stops, rangeOf(props).min + left * perPixel(props, area));
        setCursor({ ...position, share: input === 'pointer' ? 1 - top / area.box.height : undefined });
      },
      onSelect: (selected) => (live.props.onSelect ?? zoomTo)(selected),
    });
    live.frame = frame;
    return () => frame.clear();
  }, []);
  const dark = useStore(isDark);
  useLayoutEffect(() => {
    Object.assign(box.current?.parentElement ?? {}, { series: picture.series, marks });
    if (width < 20 || height < 20) return live.frame?.clear();
    const show = () => live.frame?.show({ picture, span, zone, marks, ink, width, height });
    if (picture.series.length < MANY_SERIES) return show();
    const timer = setTimeout(show);
    return () => clearTimeout(timer);
  }, [picture, span.fromMs, span.toMs, zone, marks, ink, width, height, dark]);
  const follow = () => {
    live.input = 'pointer';
  };
  const leave = () => {
    if (live.input === 'keys') live.frame?.point();
    live.input = undefined;
    setCursor();
  };
  const { area, cursor } = live;
  return (
    <div
      class={props.class ?? 'chart'}
      role="group"
      tabIndex={0}
      aria-label={`Chart: ${props.label}`}
      style={props.width === undefined ? undefined : { width: `${width}px` }}
      onKeyDown={(event) => handleKey(event, live, setCursor)}
      onClick={() => live.cursor?.share !== undefined && props.onPick?.(live.cursor)}
      onPointerMove={follow}
      onPointerUp={follow}
      onMouseLeave={() => live.input === 'pointer' && leave()}
      onBlur={leave}
    >
      <div ref={box} class="canvas" style={{ height: `${height}px` }} aria-hidden="true" />
      {area && overlay?.(area, cursor)}
      {area && cursor && <Readings {...{ props, area, cursor }} />}
    </div>
  );
}
