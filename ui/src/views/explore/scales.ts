// The arithmetic of stacked and logarithmic charts.

type Values = (number | null)[];

/** The edges of an area, by step. Both are null where its series has no value. */
export interface Layer {
  /** The index of its series. */
  of: number;
  from: Values;
  to: Values;
}

/** Stacks positive values upwards from zero, and negative ones downwards. A series with both has two areas. */
export function stack(all: Values[]): Layer[] {
  const layers: Layer[] = [];
  for (const sign of [1, -1]) {
    const sums: number[] = [];
    for (const [of, values] of all.entries()) {
      const isZero = sign > 0 && !values.some(Boolean);
      if (!isZero && !values.some((value) => sign * (value ?? 0) > 0)) continue;
      const from = values.map((value, at) => (value === null ? null : (sums[at] ?? 0)));
      const to = values.map((value, at) => {
        if (value === null) return null;
        sums[at] = (sums[at] ?? 0) + (sign * value > 0 ? value : 0);
        return sums[at];
      });
      layers.push({ of, from, to });
    }
  }
  return layers;
}

/** The areas to fill. Where a series has a gap below another, its area narrows to nothing, so the stack has no hole. */
export function closed(layers: Layer[]): Layer[] {
  const outer = new Map<boolean, Values>();
  const areas = [...layers].reverse().map(({ of, from, to }) => {
    const isDown = to.some((value) => (value ?? 0) < 0);
    const filled = (edge: Values) => edge.map((value, at) => value ?? outer.get(isDown)?.[at] ?? null);
    const area = { of, from: filled(from), to: filled(to) };
    outer.set(isDown, area.from);
    return area;
  });
  return areas.reverse();
}

const MAX_TICKS = 8;

/** The exponents at the ticks of a logarithmic axis that covers these exponents. The first and the last are its ends. */
export function logTicks(low: number, high: number, base: 2 | 10): number[] {
  const first = Math.floor(low);
  const powers = Math.max(1, Math.ceil(high) - first);
  const every = Math.ceil(powers / MAX_TICKS);
  const factors = base === 10 && powers <= 2 ? [1, 2, 5] : [1];
  const ticks: number[] = [];
  let power = first;
  for (; power < first + powers; power += every)
    ticks.push(...factors.map((factor) => power + Math.log10(factor)));
  return [...ticks, power];
}
