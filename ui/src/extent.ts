// The range of numbers.

/** Returns the least and the greatest finite number, or `[Infinity, -Infinity]` if there is none. */
export function extent(lists: Iterable<Iterable<unknown>>): [number, number] {
  let [min, max] = [Infinity, -Infinity];
  for (const values of lists) {
    for (const value of values) {
      if (typeof value !== 'number' || !Number.isFinite(value)) continue;
      if (value < min) min = value;
      if (value > max) max = value;
    }
  }
  return [min, max];
}
