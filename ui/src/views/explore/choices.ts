// The URL parameters of each query in Explore: `shape` for the first, `shape2` for the second, and so on.

import type { Unit } from '../../units';

export const CHOICES = [
  'shape',
  'only',
  'without',
  'filter',
  'sight',
  'expected',
  'odd',
  'at',
  'style',
  'unit',
  'step',
] as const;

export type Choice = (typeof CHOICES)[number];

export const paramOf = (choice: Choice, index: number) => (index === 0 ? choice : `${choice}${index + 1}`);

export const SHAPES = { heat: 'Heatmap', lines: 'Graph', table: 'Table', map: 'Map' };
export type Shape = keyof typeof SHAPES;

/** The alternatives to plain lines. They exclude each other: on a logarithmic axis, the areas of a stack mislead. */
export const STYLES = { stacked: 'Stacked', log: 'Logarithmic' };
export type Style = keyof typeof STYLES;

export const UNITS: Record<Unit, string> = {
  plain: 'Number',
  '/s': 'Per second',
  bytes: 'Bytes',
  'bytes/s': 'Bytes/s',
  seconds: 'Seconds',
  ratio: 'Ratio as %',
  time: 'Unix time',
};

/** The value of a parameter, if it is one of the options. */
export const keyIn = <Key extends string>(options: Record<Key, string>, value: string | undefined) =>
  (Object.keys(options) as Key[]).find((key) => key === value);
