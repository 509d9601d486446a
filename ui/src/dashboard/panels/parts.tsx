// What the panels share.

import type { ComponentChildren } from 'preact';
import { useMemo } from 'preact/hooks';
import type { Mark } from '../../marks';
import { shortened, shortenedApart } from '../../series';
import type { Span } from '../../time';
import { urlState } from '../../url_state';
import { widthOf } from '../../width';
import type { Frame, Json, Value } from '../frame';
import { addressOf } from '../links';
import { type Context, emptyColumn } from './fields';
import type { Link } from './links';
import { type Colour, css } from './palette';
import { readingsOf } from './readings';
import { joined } from './units';

export interface ViewProps {
  panel: Json;
  options: Json;
  frames: Frame[];
  span: Span;
  cuts: string[];
  /** The annotations that a chart over time shows. */
  marks: Mark[];
  width: number;
  height: number;
  context: Context;
}

export const NOTE_HEIGHT = 18;

/** Says what a panel leaves out. */
export const Note = ({ text }: { text: string }) =>
  text ? (
    <p class="dp-note" title={text}>
      {text}
    </p>
  ) : null;

export const Swatch = ({ colour }: { colour: Colour }) => (
  <i class="swatch" style={{ background: css(colour) }} />
);

export function NoData({ panel, context, text }: Pick<ViewProps, 'panel' | 'context'> & { text?: string }) {
  const shown = emptyColumn(panel, context)?.show(null);
  return <p class="dp-empty">{text || (shown && joined(shown)) || 'No data'}</p>;
}

/** The attributes that give a rounded figure's exact value. */
export function exact(value: Value | undefined, name = '') {
  if (value === null || value === undefined) return { title: name || undefined };
  return { title: name ? `${name}: ${value}` : String(value), 'data-value': String(value) };
}

export function Anchor({ url, title, children }: Partial<Link> & { children: ComponentChildren }) {
  const kept = new URLSearchParams(
    [...urlState().params].filter(([name]) => name === 'tenant' || name === 'tz'),
  );
  const href = url && addressOf(url, location.href, undefined, kept);
  if (!href) return <>{children}</>;
  return (
    <a
      href={href}
      title={title}
      rel="noopener noreferrer"
      target={href.startsWith('./') ? undefined : '_blank'}
    >
      {children}
    </a>
  );
}

/** Shows each link as an arrow, for places that have no text to link. */
export const LinkMarks = ({ links }: { links: Link[] }) => (
  <>
    {links.map((link) => (
      <Anchor key={link.url} {...link}>
        <span class="dp-link" role="img" aria-label={link.title}>
          ↗
        </span>
      </Anchor>
    ))}
  </>
);

/** Makes the children a link to the first of `links`, and shows the other links as arrows. */
export const Linked = ({
  links: [first, ...rest],
  children,
}: {
  links: Link[];
  children: ComponentChildren;
}) => (
  <>
    <Anchor {...first}>{children}</Anchor>
    <LinkMarks links={rest} />
  </>
);

/**
 * Returns the readings of a panel. If there is no data, it returns one reading of null, so that a value
 * mapping or `noValue` can supply a text.
 */
export function useReadings({ panel, frames, context }: ViewProps) {
  return useMemo(() => {
    const found = readingsOf(panel, frames, context);
    const column = found.readings.length === 0 ? emptyColumn(panel, context) : undefined;
    const shown = column?.show(null);
    if (!column || !shown || shown.text === '') return found;
    return { readings: [{ name: '', shown, column, links: [], isReduced: true }], note: '' };
  }, [panel, frames, context]);
}

/** Returns the maximum number of characters of a name that fit into `room`. */
function fittingLength(name: string, size: number, room: number): number {
  let most = Math.min(name.length, 300);
  while (most > 7) {
    // Add a margin, because the final shortening may keep a different, slightly wider part of the name.
    const width = widthOf(shortened(name, most), size) + (most < name.length ? size : 0);
    if (width <= room) break;
    most = Math.max(7, Math.min(most - 1, Math.floor((most * room) / width)));
  }
  return most;
}

/** Shortens names until they fit, and keeps what tells them apart. */
export const fittedNames = (names: string[], size: number, room: number) =>
  shortenedApart(names, (name) => fittingLength(name, size, room));

/**
 * Returns the number of columns that makes `count` tiles largest. `aspect` is the ideal ratio of a tile's
 * width to its height.
 */
function columnsFor(count: number, width: number, height: number, aspect: number, orientation: unknown) {
  const sizeWith = (columns: number) =>
    Math.min(width / columns / aspect, height / Math.ceil(count / columns));
  let columns = 1;
  for (let tried = 2; tried <= count; tried++) if (sizeWith(tried) > sizeWith(columns)) columns = tried;
  if (orientation === 'horizontal' && height / count >= 22) columns = 1;
  if (orientation === 'vertical' && width / count >= 64) columns = count;
  return columns;
}

/** Lays out tiles of at least the given size, and scrolls if they don't fit. */
export function Tiles(props: {
  view: ViewProps;
  count: number;
  note: string;
  aspect: number;
  orientation: unknown;
  least: [width: number, height: number];
  children: (width: number, height: number) => ComponentChildren;
}) {
  const { view, count, note, aspect, least } = props;
  const gap = count > 1 ? 4 : 0;
  const [width, height] = [view.width + gap, view.height + gap - (note ? NOTE_HEIGHT : 0)];
  const best = columnsFor(count, width, height, aspect, props.orientation);
  const columns = Math.max(1, Math.min(best, Math.floor(width / least[0])));
  const fitting = Math.floor(height / Math.ceil(count / columns)) - gap;
  const scrolls = count > 1 && fitting < least[1];
  const rowHeight = scrolls ? least[1] : fitting;
  const style = {
    gridTemplateColumns: `repeat(${columns}, minmax(0, 1fr))`,
    gridAutoRows: `${rowHeight}px`,
    gap: `${gap}px`,
  };
  return (
    <>
      <div class={`dp-tiles ${scrolls ? 'dp-scroll' : ''}`} style={style} tabIndex={scrolls ? 0 : undefined}>
        {props.children((width - (scrolls ? 12 : 0)) / columns - gap, rowHeight)}
      </div>
      <Note text={note} />
    </>
  );
}
