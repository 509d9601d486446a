// The ticks of axes: round values, powers, and times.

import { clockText, dayText, type Span } from './time_text';
import { fromWallMs, offsetMs, wallMs, type Zone } from './zone';

export interface Tick {
  at: number;
  label: string;
}

/** `min`, `max` and ticks are positions, which are linear on the screen. */
export interface Axis {
  min: number;
  max: number;
  /** Returns about `count` ticks. */
  ticks: (count: number) => Tick[];
  side?: 'left' | 'right' | 'hidden';
  title?: string;
}

/** Returns the smallest round step that is at least `rough`. */
export type Step = (rough: number) => number;

export const decimalStep: Step = (rough) => {
  const power = 10 ** Math.floor(Math.log10(rough));
  return power * ([1, 2, 2.5, 5].find((factor) => factor * power >= rough) ?? 10);
};

/** For bytes, round steps are powers of two. */
export const binaryStep: Step = (rough) =>
  rough > 1 ? 2 ** Math.ceil(Math.log2(rough)) : decimalStep(rough);

const ROUND_SECONDS = [15, 30, 60, 120, 300, 600, 1_200, 1_800, 3_600, 7_200, 14_400, 21_600, 43_200, 86_400];

export const secondsStep: Step = (rough) =>
  rough <= 10
    ? decimalStep(rough)
    : (ROUND_SECONDS.find((step) => step >= rough) ?? 86_400 * decimalStep(rough / 86_400));

type Labels = (positions: number[]) => string[];

const ticksAt = (positions: number[], labels: Labels): Tick[] =>
  labels(positions).map((label, at) => ({ at: positions[at] ?? 0, label }));

function multiples(step: number, min: number, max: number): number[] {
  const first = Math.ceil(min / step - 1e-9);
  const length = Math.min(200, Math.floor(max / step + 1e-9) - first + 1);
  return Array.from({ length }, (_, at) => (first + at) * step);
}

export function evenAxis(min: number, max: number, stepOf: Step, labels: Labels): Axis {
  const ticks = (count: number): Tick[] => {
    const values = multiples(stepOf((max - min) / Math.max(2, count)), min, max);
    // A single label would not show the scale, so try again with more ticks.
    if (values.length < 2 && count < 6) return ticks(count + 1);
    // Remove floating-point errors, so that three times 0.1 is 0.3.
    const exact = values.map((value) => (Number.isInteger(value) ? value : Number(value.toPrecision(15))));
    return ticksAt(exact, labels);
  };
  return { min, max, ticks };
}

/**
 * Returns a logarithmic axis, whose positions are exponents. With `isDecimal`, a short axis also has ticks at
 * two and five times each power.
 */
export function logAxis(min: number, max: number, isDecimal: boolean, labels: Labels): Axis {
  const ticks = (count: number) => {
    const factors = isDecimal && max - min <= Math.min(2, count / 3) ? [1, 2, 5] : [1];
    const powers = multiples(Math.ceil((max - min) / Math.max(2, count)), Math.floor(min), max);
    const all = powers.flatMap((power) => factors.map((factor) => power + Math.log10(factor)));
    return ticksAt(
      all.filter((at) => at >= min - 1e-9 && at <= max + 1e-9),
      labels,
    );
  };
  return { min, max, ticks };
}

/** An axis of rows, with as many of the labels as fit. Row `n` lies between `n` and `n + 1`. */
export const rowAxis = (rows: number, labels: Tick[]): Axis => ({
  min: 0,
  max: rows,
  ticks: (count) => labels.filter((_, at) => at % Math.ceil(labels.length / Math.max(1, count * 2)) === 0),
});

const DAY_MS = 86_400e3;
const TIME_STEPS_MS = [
  ...[1, 2, 5, 10, 15, 30].flatMap((count) => [count * 1e3, count * 60e3]),
  ...[1, 2, 3, 6, 12].map((hours) => hours * 3_600e3),
  ...[1, 2, 4, 7, 14, 30, 60, 90, 180, 365, 730, 1_825, 3_650].map((days) => days * DAY_MS),
].sort((a, b) => a - b);

const labelWidth = (stepMs: number) => (stepMs < 60e3 ? 52 : 34);

/**
 * Returns the time between the labels of an axis. The labels move closer together if there would otherwise be
 * fewer than two.
 */
function timeStep(rangeMs: number, width: number): number {
  const withGap = (gap: number) =>
    TIME_STEPS_MS.find((step) => (step / rangeMs) * width >= labelWidth(step) + gap) ?? rangeMs;
  const forTwo = TIME_STEPS_MS.filter((step) => step * 2 <= rangeMs).at(-1) ?? 0;
  return Math.max(withGap(2), Math.min(withGap(22), forTwo));
}

/** The times at which the clocks and calendars of a zone show a multiple of the step. */
function roundTimes({ fromMs, toMs }: Span, stepMs: number, zone: Zone): number[] {
  const seconds = (min: number, max: number) =>
    multiples(stepMs / 1e3, min / 1e3, max / 1e3).map((second) => second * 1e3);
  if (stepMs < DAY_MS) {
    // Where daylight saving time begins or ends, a time of day occurs never or twice.
    const offsets = new Set([fromMs, (fromMs + toMs) / 2, toMs].map((ms) => offsetMs(ms, zone)));
    const withOffset = (offset: number) =>
      seconds(fromMs + offset, toMs + offset)
        .map((wall) => wall - offset)
        .filter((ms) => offsetMs(ms, zone) === offset);
    return [...offsets].flatMap(withOffset).sort((a, b) => a - b);
  }
  const [from, to] = [wallMs(fromMs, zone), wallMs(toMs, zone)];
  const monthOf = (wall: number) => new Date(wall).getUTCFullYear() * 12 + new Date(wall).getUTCMonth();
  const monday = 4 * DAY_MS;
  const days =
    stepMs < 30 * DAY_MS
      ? seconds(from - monday, to - monday).map((wall) => wall + monday)
      : multiples(Math.round(stepMs / DAY_MS / 30.4), monthOf(from), monthOf(to)).map((month) =>
          Date.UTC(Math.floor(month / 12), month % 12),
        );
  return days.map((wall) => fromWallMs(wall, zone)).filter((ms) => ms >= fromMs);
}

/**
 * Returns the ticks of a time axis that is `width` pixels long. The start of a day is labelled with the date,
 * and the start of a year with the year.
 */
export function timeTicks(span: Span, width: number, zone: Zone): Tick[] {
  const rangeMs = span.toMs - span.fromMs;
  const stepMs = timeStep(rangeMs, width);
  const ticks: Tick[] = [];
  for (const at of roundTimes(span, stepMs, zone)) {
    // Skip a tick whose label would overlap the previous label. That happens when the clocks change.
    if (((at - (ticks.at(-1)?.at ?? -Infinity)) / rangeMs) * width < labelWidth(stepMs)) continue;
    const [day, clock] = [dayText(at, zone), clockText(at, zone)];
    const date = stepMs >= 30 * DAY_MS && day.endsWith('01-01') ? day.slice(0, -6) : day.slice(-5);
    const isDay = stepMs >= DAY_MS || day !== dayText(at - 1, zone);
    ticks.push({ at, label: isDay ? date : stepMs < 60e3 ? clock : clock.slice(0, 5) });
  }
  return ticks;
}
