// Series as dots on a map of the world, and as a list beside it.

import { COUNTRIES, OUTLINE } from 'virtual:atlas';
import { useMemo, useRef, useState } from 'preact/hooks';
import { IconButton } from './components';
import { LOCATION_LABELS, locationOf } from './location';
import type { Row } from './matrix';
import { project, WORLD, type XY } from './projection';
import { differing, shortened, shortName } from './series';
import { type Column, Table } from './table';
import { count, formatValue, type Unit } from './units';
import { useDebouncedParam } from './url_state';
import { useWidth } from './width';

const MAX_DOTS = 1_000;
const MAX_ZOOM = 16;
const ARROWS_PX: Record<string, XY> = {
  ArrowLeft: [-40, 0],
  ArrowRight: [40, 0],
  ArrowUp: [0, -40],
  ArrowDown: [0, 40],
};

export interface WorldProps {
  rows: Row[];
  unit: Unit;
  /** The URL parameter that stores the zoom and the centre of the map. */
  param: string;
}

interface Dot {
  name: string;
  value: number;
  at: XY | undefined;
  hasEnded: boolean;
}

const sizeOf = ({ value }: Dot) => (Number.isFinite(value) ? Math.abs(value) : 0);

/** Sorts the largest dots first, so that they don't cover smaller ones. */
function dotsOf(rows: Row[]): Dot[] {
  const countries = new Intl.DisplayNames('en', { type: 'region' });
  const apart = differing(rows.map(({ labels }) => labels)).filter(
    (label) => !LOCATION_LABELS.includes(label),
  );
  // A single series has no labels that distinguish it from others, so it is named by its `instance`.
  const by = apart.length === 0 && rows.length === 1 ? ['instance'] : apart;
  const dots = rows.map(({ labels, last: value, endedMs }): Dot => {
    const hasEnded = endedMs !== undefined;
    const location = locationOf(labels);
    const own = by.some((label) => label in labels) ? shortName(labels, by) : '';
    if (Array.isArray(location))
      return { name: own || location.join(', '), value, at: project(...location), hasEnded };
    const country = location ? countries.of(location) : labels['country'];
    const name = [country, own].filter(Boolean).join(' · ') || 'other';
    return { name, value, at: COUNTRIES[location ?? ''], hasEnded };
  });
  return dots.sort((a, b) => sizeOf(b) - sizeOf(a));
}

/** The zoom factor and the centre of the map. */
type Viewport = [number, number, number];

/** Clamps the viewport to the map, whatever the URL contains. */
function bounded([wanted, x, y]: number[]): Viewport {
  const zoom = Math.min(MAX_ZOOM, Math.max(1, wanted || 1));
  const within = (size: number, at = 0) =>
    Math.min(size - size / zoom / 2, Math.max(size / zoom / 2, at || 0));
  return [zoom, within(WORLD.width, x), within(WORLD.height, y)];
}

function useViewport(param: string) {
  const [text, setText] = useDebouncedParam(param);
  const setViewport = (wanted: Viewport) => {
    const viewport = bounded(wanted);
    setText(viewport[0] === 1 ? '' : viewport.map((part) => Number(part.toFixed(2))).join('_'));
  };
  return [bounded(text.split('_').map(Number)), setViewport] as const;
}

interface EarthProps {
  dots: Dot[];
  unit: Unit;
  viewport: Viewport;
  setViewport: (viewport: Viewport) => void;
  marked: Dot | undefined;
  mark: (dot: Dot | undefined) => void;
}

function Earth({ dots, unit, viewport: [zoom, x, y], setViewport, marked, mark }: EarthProps) {
  const [box, widthPx] = useWidth<HTMLDivElement>();
  const held = useRef<XY>([0, 0]);
  const [width, height] = [WORLD.width / zoom, WORLD.height / zoom];
  const pixel = width / (widthPx || 1);
  const largest = Math.max(0, ...dots.map(sizeOf)) || 1;
  const radius = (dot: Dot) => pixel * Math.max(3, (6 + widthPx / 60) * Math.sqrt(sizeOf(dot) / largest));
  /** Zooms around a point, given in pixels from the centre. */
  const zoomBy = (factor: number, [right, down]: XY = [0, 0]) => {
    const [next] = bounded([zoom * factor]);
    const shift = pixel * (1 - zoom / next);
    setViewport([next, x + right * shift, y + down * shift]);
  };
  const wheel = (event: WheelEvent) => {
    const edges = box.current?.getBoundingClientRect();
    // When the map is fully zoomed out, the wheel scrolls the view instead.
    if (!edges || (zoom === 1 && event.deltaY >= 0)) return;
    event.preventDefault();
    zoomBy(2 ** (-event.deltaY / 300), [
      event.x - edges.x - edges.width / 2,
      event.y - edges.y - edges.height / 2,
    ]);
  };
  const keys = (event: KeyboardEvent) => {
    if (event.ctrlKey || event.metaKey || event.altKey) return;
    const arrow = ARROWS_PX[event.key];
    if (arrow) setViewport([zoom, x + arrow[0] * pixel, y + arrow[1] * pixel]);
    else if (['+', '=', '-'].includes(event.key)) zoomBy(event.key === '-' ? 0.5 : 2);
    else return;
    event.preventDefault();
  };
  return (
    <div
      ref={box}
      class={`earth ${zoom > 1 ? 'zoomed' : ''}`}
      role="group"
      tabIndex={0}
      aria-label="World map. Plus and minus zoom, arrow keys move. The list has the same values."
      onKeyDown={keys}
      onWheel={wheel}
    >
      <svg
        viewBox={`${x - width / 2} ${y - height / 2} ${width} ${height}`}
        aria-hidden="true"
        onPointerDown={(event) => {
          held.current = [x + event.x * pixel, y + event.y * pixel];
          event.currentTarget.setPointerCapture(event.pointerId);
        }}
        onPointerMove={(event) => {
          if (event.currentTarget.hasPointerCapture(event.pointerId))
            setViewport([zoom, held.current[0] - event.x * pixel, held.current[1] - event.y * pixel]);
        }}
      >
        <path d={OUTLINE} />
        {dots.map((dot, at) => (
          <circle
            key={at}
            class={dot === marked ? 'marked' : ''}
            cx={dot.at?.[0]}
            cy={dot.at?.[1]}
            r={radius(dot)}
            onPointerEnter={() => mark(dot)}
          />
        ))}
      </svg>
      <div class="zoom">
        <IconButton icon="plus" label="Zoom in" onClick={() => zoomBy(2)} />
        <IconButton icon="minus" label="Zoom out" onClick={() => zoomBy(0.5)} />
      </div>
      {marked && (
        <div class="values value on-right" role="status">
          <bdi>{shortened(marked.name, 60)}</bdi> <b>{formatValue(marked.value, unit)}</b>
        </div>
      )}
    </div>
  );
}

export function World({ rows, unit, param }: WorldProps) {
  const all = useMemo(() => dotsOf(rows), [rows]);
  const placed = useMemo(() => all.filter(({ at }) => at), [all]);
  const [viewport, setViewport] = useViewport(param);
  const [chosen, mark] = useState<Dot>();
  const marked = all.find((dot) => dot === chosen);
  const columns: Column<Dot>[] = [
    {
      title: 'Location',
      by: ({ name }) => name,
      cell: ({ name, at, hasEnded }) => (
        <>
          <bdi>{shortened(name, 80)}</bdi>
          {!at && <span class="faint"> not on the map</span>}
          {hasEnded && <span class="faint"> ended</span>}
        </>
      ),
    },
    { title: 'Last', figures: true, by: ({ value }) => value, cell: ({ value }) => formatValue(value, unit) },
  ];
  const visit = (dot: Dot) => {
    mark(dot);
    if (dot.at) setViewport([Math.max(3, viewport[0]), ...dot.at]);
  };
  return (
    <div class="world">
      <div>
        <Earth dots={placed.slice(0, MAX_DOTS)} {...{ unit, viewport, setViewport, marked, mark }} />
        <p class="help faint">
          The area of a dot is proportional to its last value.
          {placed.length > MAX_DOTS &&
            ` The largest ${count(MAX_DOTS)} of ${count(placed.length)} are drawn.`}
          {' Outlines: Natural Earth.'}
        </p>
      </div>
      <Table
        caption="Locations"
        columns={columns}
        rows={all}
        onRow={visit}
        isMarked={(dot) => dot === marked}
        maxHeight={410}
      />
    </div>
  );
}
