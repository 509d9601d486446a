// The colours of series in the current theme.

import { Store } from './store';

const dark = matchMedia('screen and (prefers-color-scheme: dark)');

/** Reading a computed style forces the browser to recalculate styles, so the values are cached. */
const known = new Map<string, string>();

export const THEMES = ['system', 'light', 'dark'] as const;
type Theme = (typeof THEMES)[number];

const THEME = 'quorate-theme';

const themeNamed = (wanted: string | null) => THEMES.find((name) => name === wanted);

const ownTheme = () => themeNamed(localStorage.getItem(THEME)) ?? 'system';

export const theme = new Store<Theme>(ownTheme());

/** Charts are redrawn when this changes. */
export const isDark = new Store(false);

/**
 * The media rule in colours.css that holds the dark colours. A theme is chosen by changing the rule's
 * condition, so the colours need no second copy.
 */
const darkRule = [...document.styleSheets]
  .flatMap((sheet) => (sheet.href && !sheet.href.startsWith(location.origin) ? [] : [...sheet.cssRules]))
  .find((rule): rule is CSSMediaRule => rule instanceof CSSMediaRule && rule.media.mediaText === dark.media);

function applyTheme() {
  const chosen = theme.get();
  if (darkRule) darkRule.media.mediaText = { system: dark.media, light: 'not all', dark: 'screen' }[chosen];
  known.clear();
  isDark.set(chosen === 'system' ? dark.matches : chosen === 'dark');
}

applyTheme();
dark.addEventListener('change', applyTheme);

export function chooseTheme(chosen: Theme) {
  localStorage.setItem(THEME, chosen);
  theme.set(chosen);
  applyTheme();
}

/** Applies a theme without saving it. Any value other than a theme's name restores the user's own theme. */
export function overrideTheme(name: string | null) {
  theme.set(themeNamed(name) ?? ownTheme());
  applyTheme();
}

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
