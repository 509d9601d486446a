// Where the rows of a long list are. Rows have any height, which is known only once they have been drawn.

export class Rows<Item extends object> {
  private items: Item[] = [];
  private measured = new WeakMap<Item, number>();
  private heights = new Float64Array(0);
  /** The top of each row, followed by the bottom of the last row. */
  private tops = new Float64Array(1);

  constructor(private readonly estimatePx: number) {}

  setItems(items: Item[]) {
    if (items === this.items) return;
    this.items = items;
    this.heights = new Float64Array(items.length);
    this.tops = new Float64Array(items.length + 1);
    for (let at = 0; at < items.length; at++)
      this.heights[at] = this.measured.get(items[at] as Item) ?? this.estimatePx;
    this.addUp(0);
  }

  private addUp(from: number) {
    const { tops, heights } = this;
    for (let at = from; at < heights.length; at++) tops[at + 1] = (tops[at] ?? 0) + (heights[at] ?? 0);
  }

  /** Takes the heights of the rows from `first` on, and returns whether any has changed. */
  measure(first: number, heights: number[]): boolean {
    let isChanged = false;
    for (const [offset, height] of heights.entries()) {
      const item = this.items[first + offset];
      // The rows of a hidden list measure 0, so that height is ignored.
      if (!item || height === 0 || Math.abs(height - (this.heights[first + offset] ?? 0)) < 0.5) continue;
      this.measured.set(item, height);
      this.heights[first + offset] = height;
      isChanged = true;
    }
    if (isChanged) this.addUp(first);
    return isChanged;
  }

  topOf(index: number): number {
    return this.tops[Math.min(index, this.items.length)] ?? 0;
  }

  /** The index of the row at a distance from the top. */
  at(px: number): number {
    let [low, high] = [0, Math.max(0, this.items.length - 1)];
    while (low < high) {
      const middle = (low + high + 1) >> 1;
      if (this.topOf(middle) <= px) low = middle;
      else high = middle - 1;
    }
    return low;
  }
}
