// The colours in a dashboard. They are parsed into numbers, so that no text from a file ends up in a style.

/** Red, green and blue from 0 to 255, and opacity from 0 to 1. */
export type Colour = readonly [number, number, number, number];

export interface Theme {
  dark: boolean;
  surface: Colour;
  text: Colour;
  /** The page's colour for a series. */
  series: (index: number) => Colour;
}

const BLACK: Colour = [0, 0, 0, 1];
const WHITE: Colour = [255, 255, 255, 1];
export const GREY: Colour = [128, 138, 153, 1];

/** Grafana's hues, for the light and the dark theme. */
const HUES = new Map([
  ['red', ['#d1343f', '#f4707a']],
  ['orange', ['#e0730f', '#f5a054']],
  ['yellow', ['#d4a507', '#e6c84f']],
  ['green', ['#23905a', '#5dc48c']],
  ['blue', ['#2f6bdb', '#6f9ffa']],
  ['purple', ['#8a4fd0', '#b592f0']],
]);

/** The amount of white that each shade mixes in. A negative amount mixes in black. */
const SHADES = new Map([
  ['super-light-', 0.45],
  ['light-', 0.22],
  ['', 0],
  ['semi-dark-', -0.12],
  ['dark-', -0.25],
]);

const CSS_NAMES = new Map(
  `white=fff black=000 gray=808080 grey=808080 silver=c0c0c0 lightgray=d3d3d3 darkgray=a9a9a9 cyan=0ff magenta=f0f
  pink=ffc0cb brown=a52a2a teal=008080 navy=000080 lime=0f0 gold=ffd700 violet=ee82ee maroon=800000 olive=808000
  darkred=8b0000 darkgreen=006400 darkblue=00008b darkorange=ff8c00 lightgreen=90ee90 lightblue=add8e6 transparent=0000`
    .split(/\s+/)
    .map((entry) => entry.split('=') as [string, string]),
);

const within = (value: number, max: number) => Math.min(max, Math.max(0, value));

/** Parses `#hex`, `rgb()` and `hsl()`. */
export function parsed(source: string): Colour | undefined {
  if (/^#([\da-f]{3,4}|[\da-f]{6}|[\da-f]{8})$/i.test(source)) {
    const digits = source.length < 6 ? source.replace(/\w/g, '$&$&') : source;
    const [r = 0, g = 0, b = 0, a = 255] = (digits.match(/\w\w/g) ?? []).map((pair) =>
      Number.parseInt(pair, 16),
    );
    return [r, g, b, a / 255];
  }
  const [, kind, inside = ''] = /^(rgb|hsl)a?\(([\d.,%\s]{5,60})\)$/.exec(source) ?? [];
  const parts = inside
    .trim()
    .split(/[,\s]+/)
    .map(Number.parseFloat);
  const [x = 0, y = 0, z = 0, alpha = 1] = parts;
  if (!kind || parts.length < 3 || parts.some(Number.isNaN)) return undefined;
  if (kind === 'rgb') return [within(x, 255), within(y, 255), within(z, 255), within(alpha, 1)];
  const light = within(z / 100, 1);
  const channel = (offset: number) => {
    const turn = (offset + x / 30) % 12;
    const slope = Math.max(-1, Math.min(turn - 3, 9 - turn, 1));
    return 255 * (light - within(y / 100, 1) * Math.min(light, 1 - light) * slope);
  };
  return [channel(0), channel(8), channel(4), within(alpha, 1)];
}

function mixed(from: Colour, to: Colour, share: number): Colour {
  const at = (index: 0 | 1 | 2 | 3) => from[index] + (to[index] - from[index]) * share;
  return [at(0), at(1), at(2), at(3)];
}

/** Lightens a colour if the amount is positive, and darkens it if the amount is negative. */
export const shaded = (colour: Colour, amount: number) =>
  mixed(colour, amount > 0 ? WHITE : BLACK, Math.abs(amount));

export function colourNamed(name: unknown, theme: Theme): Colour | undefined {
  if (typeof name !== 'string') return undefined;
  const source = name.trim().toLowerCase();
  if (source === 'text') return theme.text;
  if (source === 'panel-bg') return theme.surface;
  const cut = source.lastIndexOf('-') + 1;
  const hue = parsed(HUES.get(source.slice(cut))?.[theme.dark ? 1 : 0] ?? '');
  const shade = SHADES.get(source.slice(0, cut));
  if (hue && shade !== undefined) return shaded(hue, shade);
  return parsed(CSS_NAMES.has(source) ? `#${CSS_NAMES.get(source)}` : source);
}

const SCHEMES = new Map(
  Object.entries({
    GrYlRd: 'green yellow red',
    RdYlGr: 'red yellow green',
    BlYlRd: 'dark-blue super-light-yellow dark-red',
    YlRd: 'super-light-yellow dark-red',
    BlPu: 'blue purple',
    YlBl: 'super-light-yellow dark-blue',
    blues: 'panel-bg dark-blue',
    reds: 'panel-bg dark-red',
    greens: 'panel-bg dark-green',
    purples: 'panel-bg dark-purple',
  }),
);

/**
 * Returns the colour at a position from 0 to 1 in a scheme such as `GrYlRd`. Unknown schemes run from purple
 * to yellow, as viridis does.
 */
export function schemeColour(scheme: string, share: number, theme: Theme): Colour {
  const names = (SCHEMES.get(scheme) ?? 'dark-purple blue green yellow').split(' ');
  const place = within(share || 0, 1) * (names.length - 1);
  const at = (index: number) => colourNamed(names[index], theme) ?? GREY;
  return mixed(at(Math.floor(place)), at(Math.ceil(place)), place % 1);
}

export const css = ([r, g, b, a]: Colour, opacity = 1) =>
  `rgb(${Math.round(r)} ${Math.round(g)} ${Math.round(b)} / ${Number((a * opacity).toFixed(3))})`;

function luminance([r, g, b]: Colour): number {
  const linear = (value: number) => (value <= 10 ? value / 3294.6 : ((value / 255 + 0.055) / 1.055) ** 2.4);
  return 0.2126 * linear(r) + 0.7152 * linear(g) + 0.0722 * linear(b);
}

/** WCAG's contrast ratio of opaque colours. */
export function contrast(a: Colour, b: Colour): number {
  const [x, y] = [luminance(a) + 0.05, luminance(b) + 0.05];
  return Math.max(x / y, y / x);
}

/** Dashboards are made for one theme. This lightens or darkens a colour until it stands out in the current one. */
function contrasting(colour: Colour, ratio: number, theme: Theme): Colour {
  let result: Colour = [colour[0], colour[1], colour[2], 1];
  for (let tries = 0; tries < 40 && contrast(result, theme.surface) < ratio; tries++) {
    result = shaded(result, theme.dark ? 0.06 : -0.06);
  }
  return result;
}

/** A colour for lines and bars. */
export function visible(colour: Colour, theme: Theme): Colour {
  const [r, g, b] = contrasting(colour, theme.dark ? 2.8 : 2.1, theme);
  return [r, g, b, colour[3]];
}

/** A colour for text. */
export const readable = (colour: Colour, theme: Theme): string =>
  css(colour[3] === 0 ? theme.text : contrasting(colour, 4.6, theme));

/** The style of an element with this background. A medium colour is darkened, because white reads better on it. */
export function filled(colour: Colour, theme: Theme): { background: string; color: string } {
  const back = mixed(theme.surface, [colour[0], colour[1], colour[2], 1], colour[3]);
  if (contrast(back, WHITE) < 3.4) return { background: css(back), color: css(BLACK) };
  return {
    background: css(contrasting(back, 4.6, { ...theme, dark: false, surface: WHITE })),
    color: css(WHITE),
  };
}
