// Colours of series, as the theme has them.

import { Store } from './store';

const dark = matchMedia('screen and (prefers-color-scheme: dark)');

/** To ask for a style makes the browser work all of them out. */
const known = new Map<string, string>();

/** Charts are drawn anew when it changes. */
export const isDark = new Store(dark.matches);
dark.addEventListener('change', () => {
  known.clear();
  isDark.set(dark.matches);
});

const NAMED = 10;

/** The colour of a series by its place. The first ten are told apart by everybody; further ones have hues of their own. */
export function colourOf(place: number): string {
  if (place < NAMED) return variable(`--series-${place}`);
  const hue = Math.round((place * 137.508) % 360);
  return `hsl(${hue} 55% 50%)`;
}

/** The same for an element, which follows the theme without being drawn again. */
export const styleColourOf = (place: number) => (place < NAMED ? `var(--series-${place})` : colourOf(place));

export function variable(name: string): string {
  const value = known.get(name) || getComputedStyle(document.documentElement).getPropertyValue(name).trim();
  known.set(name, value);
  return value;
}
