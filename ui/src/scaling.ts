// Scales a value to the size of a unit, and rounds it. The web UI's units and Grafana's are both built on this.

/** An amount, and the name of what it counts. */
export type Scaled = [amount: number, name: string];

/**
 * Scales a value to one of the units in `names`, each of which is `base` times the previous one. `own` is the
 * index of the unit that `value` is given in.
 */
export function byPowers(value: number, base: number, names: string[], own = 0): Scaled {
  const wanted = value === 0 ? 0 : Math.floor(Math.log10(Math.abs(value)) / Math.log10(base));
  const power = Math.min(names.length - 1 - own, Math.max(-own, wanted));
  return [value / base ** power, names[own + power] ?? ''];
}

/** A unit and its size. The unit is used for values of at least `from`, which defaults to `size`. */
export type Size = [name: string, size: number, from?: number];

/** Scales a value to one of `sizes`, which may be uneven but must ascend. Zero gets the unit of size 1. */
export function bySizes(value: number, sizes: Size[]): Scaled {
  const reached = sizes.filter(([, size, from = size]) => (Math.abs(value) || 1) >= from);
  const [name, size] = reached.at(-1) ?? sizes[0] ?? ['', 1];
  // A double represents 1000 exactly, but not 0.001, so a small unit multiplies by the inverse of its size.
  return [size < 1 ? value * Math.round(1 / size) : value / size, name];
}

/** The exponent of the first digit. */
export const magnitude = (value: number) => Math.floor(Math.log10(Math.abs(value)));

/** Rounds to at most `decimals` decimals. */
export function rounded(value: number, decimals: number): number {
  const result = Math.round(value * 10 ** decimals) / 10 ** decimals;
  return Number.isFinite(result) ? result : value;
}
