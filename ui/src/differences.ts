// Compares what was before a moment with what came after it.

import { get } from './api';
import { DASHBOARDS, type Dashboard, type Figure } from './dashboards';
import type { Line } from './matrix';
import type { State } from './parts';
import { gridOf, LOCAL, type Point, query, queryRange } from './query';
import { fullName } from './series';
import type { Span } from './time';
import { many, type Unit } from './units';

export interface Difference {
  name: string;
  title: string;
  unit: Unit;
  before: number;
  after: number;
  line: Line;
  /** How much it stands out. */
  weight: number;
  /** Parameters of the view that shows more. */
  link: Record<string, string>;
}

export interface Happening {
  state: State;
  text: string;
}

const MOST = 20;

function mean(values: (number | null)[]): { mean: number; spread: number } | undefined {
  const numbers = values.filter((value): value is number => value !== null);
  if (numbers.length < 3) return undefined;
  const middle = numbers.reduce((sum, value) => sum + value, 0) / numbers.length;
  const variance = numbers.reduce((sum, value) => sum + (value - middle) ** 2, 0) / numbers.length;
  return { mean: middle, spread: Math.sqrt(variance) };
}

function difference(dashboard: Dashboard, figure: Figure, line: Line, cut: number): Difference | undefined {
  const before = mean(line.values.slice(0, cut));
  const after = mean(line.values.slice(cut));
  if (!before || !after) return undefined;
  const step = Math.abs(after.mean - before.mean);
  const size = Math.max(Math.abs(before.mean), Math.abs(after.mean));
  // A change has to be seen by people, and to be more than what the values do all the time.
  if (step < (figure.full ? figure.full * 0.05 : size * 0.2) || step < before.spread + after.spread)
    return undefined;
  const values = dashboard.by.map((label) => line.labels[label] ?? '');
  return {
    name: values.filter(Boolean).join(' · ') || 'without a name',
    title: figure.title,
    unit: figure.unit,
    before: before.mean,
    after: after.mean,
    line,
    weight: figure.full ? step / figure.full : (step / size) * 0.5,
    link: {
      kind: dashboard.id,
      ...Object.fromEntries(dashboard.by.map((label, at) => [`l.${label}`, values[at] ?? ''])),
    },
  };
}

/** The figures of all dashboards that changed most. */
export async function compare(atMs: number, span: Span, signal: AbortSignal): Promise<Difference[]> {
  const grid = gridOf(span, 60, 15);
  const cut = Math.round((atMs / 1e3 - grid.start) / grid.step);
  const markers = {
    'match[]': `{__name__=~"${DASHBOARDS.map(({ marker }) => marker).join('|')}"}`,
    ...LOCAL,
  };
  const names = await get<string[]>('label/__name__/values', markers, { signal });
  const asked = DASHBOARDS.filter(({ marker }) => names.includes(marker)).flatMap((dashboard) =>
    dashboard.figures.map(async (figure) => {
      // Rates look back for minutes, which would blur the moment.
      const sharp = figure.query.replaceAll('[5m]', '[1m]');
      const { lines } = await queryRange(sharp, grid, { signal, with: LOCAL, most: 1_000 });
      return lines.flatMap((line) => difference(dashboard, figure, line, cut) ?? []);
    }),
  );
  const found = (await Promise.all(asked)).flat();
  return found.sort((a, b) => b.weight - a.weight).slice(0, MOST);
}

const target = ({ labels }: Point) =>
  [labels['job'], labels['instance']].filter(Boolean).join(' · ') || fullName(labels);

/** One line for many of a kind. */
function told(
  points: Point[],
  state: State,
  one: (who: string) => string,
  more: (count: string) => string,
): Happening[] {
  if (points.length <= 5) return points.map((point) => ({ state, text: one(target(point)) }));
  return [{ state, text: more(many(points.length, 'target')) }];
}

/** What can be told in words: restarts, targets that went and came, alerts. */
export async function eventsAround(
  atMs: number,
  aroundMs: number,
  signal: AbortSignal,
): Promise<Happening[]> {
  const end = Math.min(Date.now(), atMs + aroundMs);
  const range = `[${Math.round((end - atMs + aroundMs) / 1e3)}s]`;
  const ask = (expression: string) => query(expression, end, { signal, with: LOCAL });
  const [restarts, reboots, gone, back, alerts] = await Promise.all([
    ask(`changes(process_start_time_seconds${range}) > 0`),
    ask(`changes(node_boot_time_seconds${range}) > 0`),
    ask(`up == 0 and max_over_time(up${range}) == 1`),
    ask(`up == 1 and min_over_time(up${range}) == 0`),
    ask(
      `count by (alertname) (count_over_time(ALERTS{alertstate="firing"}${range}) unless ALERTS{alertstate="firing"} offset ${range.slice(1, -1)})`,
    ),
  ]);
  return [
    ...told(
      gone,
      'bad',
      (who) => `${who} went down.`,
      (all) => `${all} went down.`,
    ),
    ...told(
      reboots,
      'warn',
      (who) => `${who} was booted.`,
      (all) => `${all} were booted.`,
    ),
    ...told(
      restarts,
      'warn',
      (who) => `${who} was restarted.`,
      (all) => `${all} were restarted.`,
    ),
    ...told(
      back,
      'good',
      (who) => `${who} was down for a while and is back.`,
      (all) => `${all} were down for a while and are back.`,
    ),
    ...alerts.map(
      ({ labels }): Happening => ({ state: 'warn', text: `The alert ${labels['alertname']} began to fire.` }),
    ),
  ];
}
