// Scrolling through a list of which only the visible rows are drawn.

import { useLayoutEffect, useMemo, useRef, useState } from 'preact/hooks';
import { Rows } from './rows';

/** The height that is drawn above and below the visible rows, so that scrolling shows no gaps. */
const OVERSCAN_PX = 240;

/** The row that stays where it is when rows above it are added, removed or measured. */
interface Anchor<Item> {
  item: Item;
  index: number;
  /** How far the top of the viewport is below the top of the row. */
  offsetPx: number;
}

/**
 * Tracks which rows of a list must be drawn. Attach the returned ref `box` to the element that scrolls, and
 * `drawn` to the parent of the rows. Draw the rows from `first` up to but excluding `end`.
 */
export function useVirtual<Item extends object>(items: Item[], estimatePx: number) {
  const box = useRef<HTMLDivElement>(null);
  const drawn = useRef<HTMLDivElement>(null);
  const rows = useMemo(() => new Rows<Item>(estimatePx), []);
  // Without an anchor the list stays at its start, also when rows are added there.
  const anchor = useRef<Anchor<Item>>(undefined);
  const scrolledPx = useRef(0);
  const [, redraw] = useState({});
  rows.setItems(items);
  if (anchor.current && items[anchor.current.index] !== anchor.current.item) {
    anchor.current.index = items.indexOf(anchor.current.item);
    if (anchor.current.index < 0) anchor.current = undefined;
  }
  const heightPx = box.current?.clientHeight || innerHeight;
  const wantedPx = () => (anchor.current ? rows.topOf(anchor.current.index) + anchor.current.offsetPx : 0);
  const topPx = Math.min(wantedPx(), Math.max(0, rows.topOf(items.length) - heightPx));
  const first = rows.at(topPx - OVERSCAN_PX);
  const end = Math.min(items.length, rows.at(topPx + heightPx + OVERSCAN_PX) + 1);
  const latest = useRef({ first, items });
  latest.current = { first, items };

  const measure = () => {
    const heights = [...(drawn.current?.children ?? [])].map((row) => row.getBoundingClientRect().height);
    return rows.measure(latest.current.first, heights);
  };
  const anchorAt = (index: number, offsetPx: number) => {
    const item = latest.current.items[index];
    anchor.current = item && { item, index, offsetPx };
  };
  useLayoutEffect(() => {
    const element = box.current;
    if (!element) return;
    if (measure()) return redraw({});
    // Only the difference is applied, because the user may have scrolled since the last event.
    const shiftPx = wantedPx() - scrolledPx.current;
    if (Math.abs(shiftPx) < 1) return;
    element.scrollTop = anchor.current ? element.scrollTop + shiftPx : 0;
    scrolledPx.current = element.scrollTop;
    if (anchor.current) anchor.current.offsetPx = element.scrollTop - rows.topOf(anchor.current.index);
  });
  useLayoutEffect(() => {
    // The render is deferred to the next frame. Within the callback, it would resize the observed elements
    // again, which browsers report as an error.
    let frame = 0;
    const observer = new ResizeObserver(() => {
      cancelAnimationFrame(frame);
      frame = requestAnimationFrame(() => redraw({}));
    });
    for (const element of [box.current, drawn.current]) if (element) observer.observe(element);
    return () => {
      observer.disconnect();
      cancelAnimationFrame(frame);
    };
  }, []);

  const onScroll = () => {
    const px = box.current?.scrollTop ?? 0;
    if (px === scrolledPx.current) return;
    scrolledPx.current = px;
    const index = rows.at(px);
    if (px < 1) anchor.current = undefined;
    else anchorAt(index, px - rows.topOf(index));
    redraw({});
  };
  /** Scrolls a row into view. With `toMiddle`, the row is centred in the viewport. */
  const reveal = (index: number, toMiddle = false) => {
    const visiblePx = box.current?.clientHeight ?? 0;
    const [abovePx, rowPx] = [
      rows.topOf(index) - scrolledPx.current,
      rows.topOf(index + 1) - rows.topOf(index),
    ];
    if (toMiddle) anchorAt(index, (rowPx - visiblePx) / 2);
    else if (abovePx < 0 || rowPx > visiblePx) anchorAt(index, 0);
    else if (abovePx + rowPx > visiblePx) anchorAt(index, rowPx - visiblePx);
    redraw({});
  };
  /** Keeps a row where it is from now on, even if the list is scrolled to its start. */
  const hold = (index: number) => anchorAt(index, scrolledPx.current - rows.topOf(index));
  const [beforePx, totalPx] = [rows.topOf(first), rows.topOf(items.length)];
  return {
    box,
    drawn,
    first,
    end,
    beforePx,
    totalPx,
    onScroll,
    reveal,
    hold,
    firstVisible: rows.at(topPx + 1),
  };
}
