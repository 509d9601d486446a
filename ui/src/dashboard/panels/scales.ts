// The range and the labels of an axis of values.

import { type Axis, binaryStep, decimalStep, evenAxis, logAxis, secondsStep } from '../../axes';
import { extent } from '../../extent';
import type { Zone } from '../../zone';
import { number, object, text } from '../read';
import { type Line, stackingOf } from './series';
import { format, isBinary, isBoolean, trimmed } from './units';

export interface Scale extends Axis {
  position: (value: number) => number;
  value: (position: number) => number;
}

/** Returns the smallest round step that is at least `rough`. */
export function roundStep(rough: number, unit = ''): number {
  if (unit === 'ms' && rough > 10e3) return 1e3 * secondsStep(rough / 1e3);
  if (unit === 's' || unit === 'dtdurations') return secondsStep(rough);
  return isBinary(unit) ? binaryStep(rough) : decimalStep(rough);
}

/**
 * Formats the labels of an axis with the fewest decimals that make them exact. If that takes too many, it
 * uses the fewest decimals that make the labels distinct.
 */
export function labelled(values: number[], unit: string, zone: Zone): string[] {
  const withDecimals = (decimals: number) =>
    values.map((value) => trimmed(format(value, unit, decimals, zone)));
  const tries = Array.from({ length: 13 }, (_, decimals) => withDecimals(decimals));
  const differ = (labels: string[]) => new Set(labels).size === labels.length;
  const exact = tries.slice(0, unit.startsWith('dt') ? 0 : 4).find((labels) => `${labels}` === `${tries[8]}`);
  return exact ?? tries.slice(unit.startsWith('dt') ? 0 : 2).find(differ) ?? withDecimals(2);
}

export function linearAxis(min: number, max: number, unit: string, zone: Zone): Axis {
  const step = (rough: number) => (isBoolean(unit) ? Math.ceil((max - min) / 4) : roundStep(rough, unit));
  return evenAxis(min, max, step, (values) => labelled(values, unit, zone));
}

function linearRange(lines: Line[], unit: string): [number, number] {
  const { config = {}, custom = {} } = lines[0]?.column ?? {};
  let [low, high] = extent(lines.map(({ top }) => top));
  if (low > high) [low, high] = [0, 0];
  if (isBoolean(unit)) return [Math.min(0, low) - 0.05, Math.max(1, high) + 0.05];
  if (stackingOf(custom) === 'percent') return [low < 0 ? -1 : 0, high > 0 || low >= 0 ? 1 : 0];
  // The axis of stacks and bars includes zero, because their height is meaningful only when measured from
  // zero.
  const isAmount = lines.some(
    ({ column }) => stackingOf(column.custom) !== 'none' || column.custom['drawStyle'] === 'bars',
  );
  const isFlat = high - low <= Math.abs(high) * 1e-10;
  if (isAmount || isFlat) [low, high] = [Math.min(0, low), Math.max(0, high)];
  const [hardMin, hardMax] = [number(config['min']), number(config['max'])];
  const room = ((hardMax ?? high) - (hardMin ?? low)) * 0.08;
  const [softMin = Infinity, softMax = -Infinity] = [
    number(custom['axisSoftMin']),
    number(custom['axisSoftMax']),
  ];
  let min = softMin <= low ? softMin : low >= 0 ? Math.max(0, low - room) : low - room;
  let max = softMax >= high ? softMax : high <= 0 ? Math.min(0, high + room) : high + room;
  if (custom['axisCenteredZero'] === true) [min, max] = [Math.min(min, -max), Math.max(max, -min)];
  [min, max] = [hardMin ?? min, hardMax ?? max];
  if (min < max) return [min, max];
  if (hardMin !== undefined && hardMax !== undefined && min > max) return [max, min];
  return hardMax === undefined ? [min, min + (Math.abs(min) || 1)] : [max - (Math.abs(max) || 1), max];
}

function logScale(lines: Line[], unit: string, zone: Zone): Scale {
  const { config = {}, custom = {} } = lines[0]?.column ?? {};
  const { type, log, linearThreshold } = object(custom['scaleDistribution']);
  const base = Math.max(2, number(log) ?? 2);
  const linear = Math.abs(number(linearThreshold) ?? 1) || 1;
  const logOf = (value: number) => Math.log(value) / Math.log(base);
  // A symmetric log scale is linear near zero. On a plain log scale, zero and negative values lie below the
  // chart.
  const position = (value: number) => {
    if (type !== 'symlog') return value > 0 ? logOf(value) : -Infinity;
    return Math.abs(value) <= linear
      ? value / linear
      : Math.sign(value) * (1 + logOf(Math.abs(value) / linear));
  };
  const value = (at: number) => {
    if (type !== 'symlog') return base ** at;
    return Math.abs(at) <= 1 ? at * linear : Math.sign(at) * linear * base ** (Math.abs(at) - 1);
  };
  const placed = (values: unknown[]) => values.map((each) => position(number(each) ?? Number.NaN));
  const [low, high] = extent([
    ...lines.map(({ top }) => placed(top)),
    placed([custom['axisSoftMin'], custom['axisSoftMax']]),
  ]);
  const [hardMin, hardMax] = placed([config['min'], config['max']]).map(number);
  // With bars, the axis starts below the smallest value. Otherwise the bars of that value, such as every
  // count of 1, would have no height.
  const hasBars = type !== 'symlog' && lines.some(({ column }) => column.custom['drawStyle'] === 'bars');
  const min = hardMin ?? (low > high ? 0 : Math.floor(low + (hasBars ? -1e-9 : 1e-9)));
  const wanted = hardMax ?? Math.ceil(high - 1e-9);
  const max = wanted > min ? wanted : min + 1;
  const labels = (ticks: number[]) => ticks.map((at) => trimmed(format(value(at), unit, undefined, zone)));
  return { ...logAxis(min, max, base === 10 && type !== 'symlog', labels), position, value };
}

/**
 * Returns the scales by their keys. The first scale is on the left and the others are on the right, unless
 * `axisPlacement` is set.
 */
export function scalesOf(lines: Line[], zone: Zone): Map<string, Scale> {
  const scales = new Map<string, Scale>();
  for (const { scale: key, column } of lines) {
    if (scales.has(key)) continue;
    const own = lines.filter(({ scale }) => scale === key);
    const unit = stackingOf(column.custom) === 'percent' ? 'percentunit' : column.unit;
    const place = own.map((line) => line.column.custom['axisPlacement']).find((each) => each !== 'hidden');
    const isHidden = own.every((line) => line.column.custom['axisPlacement'] === 'hidden');
    const isLeft =
      place === 'left' || (place !== 'right' && ![...scales.values()].some(({ side }) => side === 'left'));
    const same = (value: number) => value;
    const scale = /log$/.test(text(object(column.custom['scaleDistribution'])['type']))
      ? logScale(own, unit, zone)
      : { ...linearAxis(...linearRange(own, unit), unit, zone), position: same, value: same };
    const side = isHidden ? 'hidden' : isLeft ? 'left' : 'right';
    scales.set(key, { ...scale, side, title: text(column.custom['axisLabel']) });
  }
  return scales;
}
