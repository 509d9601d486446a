// The colours of series in the current theme.

import { Store } from './store';

const dark = matchMedia('screen and (prefers-color-scheme: dark)');

/** Reading a computed style forces the browser to recalculate styles, so the values are cached. */
const known = new Map<string, string>();

/** Charts are redrawn when this changes. */
export const isDark = new Store(dark.matches);
dark.addEventListener('change', () => {
  known.clear();
  isDark.set(dark.matches);
});

const NAMED = 10;

/** The colour of a series by its index. The first ten come from the theme's palette; the others get generated hues. */
export function colourOf(index: number): string {
  if (index < NAMED) return variable(`--series-${index}`);
  const hue = Math.round((index * 137.508) % 360);
  return `hsl(${hue} 55% 50%)`;
}

/** Like `colourOf`, but as a CSS value that follows the theme without a new render. */
export const styleColourOf = (index: number) => (index < NAMED ? `var(--series-${index})` : colourOf(index));

export function variable(name: string): string {
  const value = known.get(name) || getComputedStyle(document.documentElement).getPropertyValue(name).trim();
  known.set(name, value);
  return value;
}
