// The spans of a trace on a timeline. Only the visible rows are rendered.

import { useLayoutEffect, useMemo, useRef, useState } from 'preact/hooks';
import { StatusIcon } from '../../components';
import type { CriticalPath } from '../../traces/critical_path';
import type { Matches } from '../../traces/find';
import type { Row } from '../../traces/rows';
import { coveredSteps, touchedSteps } from '../../traces/timeline';
import { type Interval, lengthOf, ownIntervals } from '../../traces/tree';
import { within } from '../../traces/zoom';
import { count, tickTexts } from '../../units';
import { Name, nanosText } from './parts';
import { useDrag, type Zoom, zoomAction } from './zoom';

/** Must match the row height in the styles. */
const ROW_PX = 28;
/**
 * The number of rendered rows. The styles limit the waterfall's height to fewer rows, so that scrolling shows
 * no gaps.
 */
const RENDERED_ROWS = 56;
const OVERSCAN_ROWS = 8;
const PAGE_ROWS = 15;
/** Deeper rows show their depth as a number. */
const MAX_INDENT = 10;
/** The resolution of the timeline. */
const STEPS = 600;

interface Timeline {
  zoom: Zoom;
  path: CriticalPath;
  colours: Map<string, string>;
}

interface WaterfallProps extends Timeline {
  rows: Row[];
  /** The selected row, or -1. */
  index: number;
  /** Whenever this number changes, the waterfall scrolls to the selected row. */
  jumps: number;
  matches: Matches;
  onSelect: (key: string) => void;
  onToggle: (row: Row) => void;
}

/** The figures and SVG paths of a row, which may stand for thousands of spans. */
function measure({ node, folded }: Row, { zoom: { view }, path }: Timeline) {
  const nodes = folded ?? [node];
  const line = (intervals: Interval[], inSteps = coveredSteps) =>
    inSteps(within(intervals, view), view.end - view.start, STEPS)
      .map(({ start, end }) => `M${start} 1H${end}`)
      .join('');
  const critical = nodes.flatMap((one) => path.get(one) ?? []);
  return {
    whole: line(nodes, touchedSteps),
    own:
      !folded && node.children.length === 0 ? line(nodes, touchedSteps) : line(nodes.flatMap(ownIntervals)),
    critical: line(critical),
    totalNs: lengthOf(nodes),
    ownNs: nodes.reduce((sum, { ownNs }) => sum + ownNs, 0),
  };
}

/** Says whether the search has found a row's span, or one that the row hides. */
function matchOf({ node, folded, isOpen }: Row, { nodes, ancestors }: Matches) {
  if (!folded && nodes.has(node)) return 'match';
  const isHidden = !isOpen && (folded ?? [node]).some((one) => nodes.has(one) || ancestors.has(one));
  return isHidden ? 'match inside' : undefined;
}

function SpanRow({ row, at, waterfall }: { row: Row; at: number; waterfall: WaterfallProps }) {
  const { node, folded, depth, isOpen } = row;
  const { zoom, matches } = waterfall;
  const { whole, own, critical, totalNs, ownNs } = useMemo(() => measure(row, waterfall), [row, zoom.view]);
  const match = useMemo(() => matchOf(row, matches), [row, matches]);
  const { service, name } = node.span;
  const color = waterfall.colours.get(service);
  const click = (event: MouseEvent) => {
    const isToggle = isOpen !== undefined && (folded || (event.target as Element).closest('.toggle'));
    if (isToggle) waterfall.onToggle(row);
    else waterfall.onSelect(row.key);
  };
  return (
    // biome-ignore lint/a11y/useKeyWithClickEvents: the tree handles the keys
    // biome-ignore lint/a11y/useFocusableInteractive: the tree keeps the focus, because rows come and go
    <div
      id={`span-row-${at}`}
      class="row"
      role="treeitem"
      aria-level={depth + 1}
      aria-expanded={isOpen}
      aria-selected={at === Math.max(0, waterfall.index)}
      style={{ top: `${at * ROW_PX}px` }}
      onClick={click}
    >
      <span class="what" style={{ '--depth': Math.min(depth, MAX_INDENT) }}>
        <span class="toggle" aria-hidden="true">
          {isOpen !== undefined && (
            <svg class="icon" viewBox="0 0 16 16" width="16" height="16">
              <path d={isOpen ? 'M4.5 6.5L8 10l3.5-3.5' : 'M6.5 4.5L10 8l-3.5 3.5'} />
            </svg>
          )}
        </span>
        {depth > MAX_INDENT && <small title="Depth">{count(depth)}</small>}
        <i class="swatch" style={{ background: color }} />
        {node.isFailed && <StatusIcon state="bad" label="Failed" />}
        {!node.isFailed && !isOpen && node.hasFailedDescendant && (
          <StatusIcon state="warn" label="Contains an error" />
        )}
        {match && <mark>{match}</mark>}
        {folded && <b>{count(folded.length)} ×</b>}
        <span class="name">
          <Name text={name} />{' '}
          <small>
            {node.detached && `(${node.detached}) `}
            {node.skewNs && '(clock skew) '}
            <Name text={service} />
          </small>
        </span>
      </span>
      <span class="figures">
        {folded && <small title="The sum of all">Σ </small>}
        {nanosText(totalNs)}
      </span>
      <span class="figures wide">{nanosText(ownNs)}</span>
      <svg
        class="bars"
        viewBox={`0 0 ${STEPS} 2`}
        preserveAspectRatio="none"
        aria-hidden="true"
        style={{ color: node.isFailed ? 'var(--bad)' : color }}
      >
        <path class="whole" d={whole} />
        <path class="own" d={own} />
        {critical && <path class="critical" d={critical} transform="translate(0 .62)" />}
      </svg>
    </div>
  );
}

/** The keys of a tree: up and down select a row, and left and right close and open it. */
function handleKey(event: KeyboardEvent, { rows, index, zoom, onSelect, onToggle }: WaterfallProps) {
  const at = Math.max(0, index);
  const row = rows[at];
  if (!row || event.altKey || event.metaKey || event.ctrlKey) return;
  const moves: Record<string, number> = {
    ...{
      ArrowDown: 1,
      ArrowUp: -1,
      PageDown: PAGE_ROWS,
      PageUp: -PAGE_ROWS,
      End: rows.length,
      Home: -rows.length,
    },
    ArrowRight: row.isOpen ? 1 : 0,
  };
  const by = moves[event.key];
  const toggles = ['Enter', ' ', row.isOpen ? 'ArrowLeft' : 'ArrowRight'].includes(event.key);
  const zooms = zoomAction(event, zoom);
  if (zooms) zooms();
  else if (toggles && row.isOpen !== undefined) onToggle(row);
  else if (event.key === 'ArrowLeft') onSelect((row.parent ?? row).key);
  else if (by !== undefined) onSelect((rows[Math.min(rows.length - 1, Math.max(0, at + by))] ?? row).key);
  else return;
  event.preventDefault();
}

function Axis({ view: { start, end } }: { view: Interval }) {
  const ticks = [start, (start + end) / 2, end];
  const inSeconds = ticks.map((ns) => ns / 1e9);
  // When the view is zoomed far in, its start and end differ only in their last digits, so the labels get as
  // many digits as they need.
  const [first, middle, last] = end < 1e3 ? ticks.map(nanosText) : tickTexts(inSeconds, 'seconds');
  return (
    <span class="axis">
      <span>{start === 0 ? '0' : first}</span>
      <span class="wide">{middle}</span>
      <span>{last}</span>
    </span>
  );
}

export function Waterfall(props: WaterfallProps) {
  const { rows, index, jumps, zoom } = props;
  const { selection, handlers } = useDrag(zoom);
  const box = useRef<HTMLDivElement>(null);
  const [topRow, setTopRow] = useState(0);
  const scrolled = () => setTopRow(Math.floor((box.current?.scrollTop ?? 0) / ROW_PX));
  useLayoutEffect(() => {
    const element = box.current;
    if (!element || index < 0) return;
    // The heading covers one row.
    const [top, room] = [index * ROW_PX, element.clientHeight - 2 * ROW_PX];
    const nearest = Math.min(top, Math.max(top - room, element.scrollTop));
    // If the selected row is more than one row out of sight, centre it, so that the rows around it show too.
    element.scrollTop = Math.abs(nearest - element.scrollTop) > ROW_PX ? top - room / 2 : nearest;
    scrolled();
  }, [index, jumps]);
  const first = Math.max(0, Math.min(topRow - OVERSCAN_ROWS, rows.length - RENDERED_ROWS));
  const active = Math.max(0, index);
  return (
    <div
      ref={box}
      class="waterfall"
      role="tree"
      tabIndex={0}
      aria-label="Spans, with their duration and own time"
      aria-activedescendant={
        active >= first && active < first + RENDERED_ROWS ? `span-row-${active}` : undefined
      }
      onScroll={scrolled}
      onKeyDown={(event) => handleKey(event, props)}
      {...handlers}
    >
      <div class="row heading" aria-hidden="true">
        <span>Span</span>
        <span class="figures">Duration</span>
        <span class="figures wide">Own</span>
        <Axis view={zoom.view} />
      </div>
      <div class="rows" style={{ height: `${rows.length * ROW_PX}px` }}>
        {rows.slice(first, first + RENDERED_ROWS).map((row, at) => (
          <SpanRow key={row.key} row={row} at={first + at} waterfall={props} />
        ))}
        {selection && <div class="selection" style={selection} />}
      </div>
    </div>
  );
}
