// Finds what changed around a point in time, for the Changes view.

import { get } from './api';
import type { State } from './components';
import { DASHBOARDS, type Dashboard, type Indicator } from './dashboards';
import type { Line } from './matrix';
import { gridOf, LOCAL, type Point, query, queryRange } from './query';
import { fullName } from './series';
import type { Span } from './time';
import { plural, type Unit } from './units';

export interface Difference {
  name: string;
  title: string;
  unit: Unit;
  before: number;
  after: number;
  line: Line;
  /** The relative size of the change, for sorting. */
  weight: number;
  /** URL parameters of the Hosts view for this row. */
  link: Record<string, string>;
}

export interface ChangeEvent {
  state: State;
  text: string;
}

const MAX_SHOWN = 20;

function mean(values: (number | null)[]): { mean: number; spread: number } | undefined {
  const numbers = values.filter((value): value is number => value !== null);
  if (numbers.length < 3) return undefined;
  const middle = numbers.reduce((sum, value) => sum + value, 0) / numbers.length;
  const variance = numbers.reduce((sum, value) => sum + (value - middle) ** 2, 0) / numbers.length;
  return { mean: middle, spread: Math.sqrt(variance) };
}

function difference(
  dashboard: Dashboard,
  indicator: Indicator,
  line: Line,
  cut: number,
): Difference | undefined {
  const before = mean(line.values.slice(0, cut));
  const after = mean(line.values.slice(cut));
  if (!before || !after) return undefined;
  const step = Math.abs(after.mean - before.mean);
  const size = Math.max(Math.abs(before.mean), Math.abs(after.mean));
  // Ignore changes that are small, or within the series' normal variation.
  if (step < (indicator.full ? indicator.full * 0.05 : size * 0.2) || step < before.spread + after.spread)
    return undefined;
  const values = dashboard.by.map((label) => line.labels[label] ?? '');
  return {
    name: values.filter(Boolean).join(' · ') || 'unnamed',
    title: indicator.title,
    unit: indicator.unit,
    before: before.mean,
    after: after.mean,
    line,
    weight: indicator.full ? step / indicator.full : (step / size) * 0.5,
    link: {
      kind: dashboard.id,
      ...Object.fromEntries(dashboard.by.map((label, at) => [`l.${label}`, values[at] ?? ''])),
    },
  };
}

/** Returns the dashboard columns that changed most at `atMs`. */
export async function compare(atMs: number, span: Span, signal: AbortSignal): Promise<Difference[]> {
  const grid = gridOf(span, 60, 15);
  const cut = Math.round((atMs / 1e3 - grid.start) / grid.step);
  const markers = {
    'match[]': `{__name__=~"${DASHBOARDS.map(({ marker }) => marker).join('|')}"}`,
    ...LOCAL,
  };
  const names = await get<string[]>('label/__name__/values', markers, { signal });
  const requested = DASHBOARDS.filter(({ marker }) => names.includes(marker)).flatMap((dashboard) =>
    dashboard.indicators.map(async (indicator) => {
      // A rate over five minutes would blur the change.
      const sharp = indicator.query.replaceAll('[5m]', '[1m]');
      const { lines } = await queryRange(sharp, grid, { signal, with: LOCAL, max: 1_000 });
      return lines.flatMap((line) => difference(dashboard, indicator, line, cut) ?? []);
    }),
  );
  const found = (await Promise.all(requested)).flat();
  return found.sort((a, b) => b.weight - a.weight).slice(0, MAX_SHOWN);
}

const target = ({ labels }: Point) =>
  [labels['job'], labels['instance']].filter(Boolean).join(' · ') || fullName(labels);

/** Returns one event for each target, or a single summary if there are many. */
function describe(
  points: Point[],
  state: State,
  one: (who: string) => string,
  more: (count: string) => string,
): ChangeEvent[] {
  if (points.length <= 5) return points.map((point) => ({ state, text: one(target(point)) }));
  return [{ state, text: more(plural(points.length, 'target')) }];
}

/** Finds restarts, targets that went down or recovered, and alerts that started firing. */
export async function eventsAround(
  atMs: number,
  aroundMs: number,
  signal: AbortSignal,
): Promise<ChangeEvent[]> {
  const end = Math.min(Date.now(), atMs + aroundMs);
  const range = `[${Math.round((end - atMs + aroundMs) / 1e3)}s]`;
  const request = (expression: string) => query(expression, end, { signal, with: LOCAL });
  const [restarts, reboots, gone, back, alerts] = await Promise.all([
    request(`changes(process_start_time_seconds${range}) > 0`),
    request(`changes(node_boot_time_seconds${range}) > 0`),
    request(`up == 0 and max_over_time(up${range}) == 1`),
    request(`up == 1 and min_over_time(up${range}) == 0`),
    request(
      `count by (alertname) (count_over_time(ALERTS{alertstate="firing"}${range}) unless ALERTS{alertstate="firing"} offset ${range.slice(1, -1)})`,
    ),
  ]);
  return [
    ...describe(
      gone,
      'bad',
      (who) => `${who} went down.`,
      (all) => `${all} went down.`,
    ),
    ...describe(
      reboots,
      'warn',
      (who) => `${who} rebooted.`,
      (all) => `${all} rebooted.`,
    ),
    ...describe(
      restarts,
      'warn',
      (who) => `${who} restarted.`,
      (all) => `${all} restarted.`,
    ),
    ...describe(
      back,
      'good',
      (who) => `${who} was down and has recovered.`,
      (all) => `${all} were down and have recovered.`,
    ),
    ...alerts.map(
      ({ labels }): ChangeEvent => ({ state: 'warn', text: `Alert ${labels['alertname']} started firing.` }),
    ),
  ];
}
