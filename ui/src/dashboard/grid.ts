// Positions on a dashboard's grid, which has 24 columns. Panels move up until they touch another, as in Grafana.

export const COLUMNS = 24;
const MAX_HEIGHT = 100;

export interface Box {
  x: number;
  y: number;
  w: number;
  h: number;
}

interface Boxed {
  box: Box;
}

const within = (value: number, min: number, max: number) => Math.max(min, Math.min(max, Math.round(value)));

/** The nearest box that lies on the grid. */
export function fitted({ x, y, w, h }: Box): Box {
  const width = within(w, 1, COLUMNS);
  return { x: within(x, 0, COLUMNS - width), y: Math.max(0, y), w: width, h: within(h, 1, MAX_HEIGHT) };
}

/**
 * Returns a panel's width in columns on a tablet, where small panels are twice as wide and larger panels take
 * half or all of the width.
 */
export const tabletColumns = ({ w }: Box) => (w <= 6 ? Math.max(4, 2 * w) : w <= 12 ? 12 : COLUMNS);

export const inReadingOrder = <T extends Boxed>(items: readonly T[]): T[] =>
  [...items].sort((a, b) => a.box.y - b.box.y || a.box.x - b.box.x);

export const heightOf = (items: readonly Boxed[]) =>
  items.reduce((most, { box }) => Math.max(most, box.y + box.h), 0);

/** Puts each item directly below the earlier ones that share a column with it. */
export function stacked<T extends Boxed>(items: readonly T[]): T[] {
  const bottoms: number[] = new Array(COLUMNS).fill(0);
  const placed = items.map((item) => {
    const { x, w, h } = item.box;
    const y = Math.max(...bottoms.slice(x, x + w));
    bottoms.fill(y + h, x, x + w);
    return { ...item, box: { x, y, w, h } };
  });
  return inReadingOrder(placed);
}

const shareColumn = (a: Box, b: Box) => a.x < b.x + b.w && b.x < a.x + a.w;

/**
 * Inserts an item among others, and pushes down the items that are in its way. `from` is the item's previous
 * box, if it is being moved.
 */
export function inserted<T extends Boxed>(others: readonly T[], item: T, from?: Box): T[] {
  const [above, below]: [T[], T[]] = [[], []];
  for (const other of inReadingOrder(others)) {
    const { box } = other;
    // Items below the previous box move up when the item leaves that box.
    const rise = from && box.y > from.y && shareColumn(box, from) ? from.h : 0;
    const isInTheWay = shareColumn(box, item.box) && box.y - rise + box.h / 2 > item.box.y;
    (isInTheWay || below.some((pushed) => shareColumn(pushed.box, box)) ? below : above).push(other);
  }
  return stacked([...above, item, ...below]);
}
