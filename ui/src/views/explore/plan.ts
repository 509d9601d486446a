// What Explore asks the node: the steps, and the queries with their variables filled in.

import { DEFAULT_SCRAPE_MS, UNMEASURED, withIntervals } from '../../intervals';
import type { Grid } from '../../matrix';
import { gridOf } from '../../query';
import { durationMs, durationText, type Span } from '../../time';
import { isTraceMetrics, TRACE_STEPS } from '../../trace_metrics';
import { variableIn } from './variables';

/** The node refuses a range query with more steps. */
const MAX_STEPS = 11_000;

export interface Query {
  text: string;
  /** The query's name in a chart of several. */
  tag?: string | undefined;
}

export interface Plan {
  queries: Query[];
  grid: Grid;
  /** The step that the user chose, if it is in effect. */
  step: string | undefined;
  /** The variables in the queries, with their values. */
  filled: string[];
  /** A variable of a dashboard that is left in a query. */
  unfilled: string | undefined;
  /** Why the chosen step is not in effect, or the series couldn't be measured. */
  notes: string[];
}

/** Whether a query has `$__interval`, `$__rate_interval` or the like. */
export const usesStep = ({ text }: Query) => /\$\{?__\w*interval/.test(text);

const variablesIn = (text: string) => text.match(/\$(__\w+|\{__\w+\})/g) ?? [];

/** Returns the grid for the step that the user chose, or an error message if the step can't be used. */
function chosenGrid(text: string, { fromMs, toMs }: Span): Grid | string {
  // Prometheus's links give a step in seconds.
  const step = (durationMs(text) ?? Number(text) * 1e3) / 1e3;
  if (!Number.isInteger(step) || step < 1) return `“${text}” is not a step of whole seconds, such as 30s`;
  const start = Math.ceil(fromMs / 1e3 / step) * step;
  const count = Math.floor((toMs / 1e3 - start) / step) + 1;
  if (count < 1) return `A step of ${text} is longer than the time range`;
  if (count > MAX_STEPS) return `A step of ${text} gives more than 11 000 points in this time range`;
  return { start, step, count };
}

/**
 * Chooses the steps, and fills in the variables of the queries. In `sampling`, the id of each query is its
 * text.
 */
export function planOf(
  queries: Query[],
  span: Span,
  widthPx: number,
  step: string | undefined,
  sampling = UNMEASURED,
): Plan {
  const chosen = step ? chosenGrid(step, span) : undefined;
  const isChosen = typeof chosen === 'object';
  // As in Grafana, `$__interval` is at least one scrape interval, and a step that the user chose is used as
  // the scrape interval.
  const minStepS = queries.some(usesStep) ? Math.max(DEFAULT_SCRAPE_MS, sampling.leastStepMs) / 1e3 : 1;
  const steps = queries.some(({ text }) => isTraceMetrics(text)) ? TRACE_STEPS : widthPx;
  const grid = isChosen ? chosen : gridOf(span, steps, minStepS);
  const stepMs = grid.step * 1e3;
  const fill = (text: string, query = text) => {
    const scrapeMs = Math.max(DEFAULT_SCRAPE_MS, sampling.slowestMs.get(query) ?? 0, isChosen ? stepMs : 0);
    return withIntervals(text, { stepMs, scrapeMs, rangeMs: span.toMs - span.fromMs });
  };
  // Each query has its own rate interval, so its tag says which one is meant.
  const filled = queries.flatMap(({ text, tag }) =>
    variablesIn(text).map((name) => {
      const owner = tag && name.includes('rate') ? ` in ${tag}` : '';
      return `${name} = ${fill(name, text)}${owner}`;
    }),
  );
  const stepNotes = typeof chosen === 'string' ? [`${chosen}, so the step is ${durationText(stepMs)}.`] : [];
  return {
    queries: queries.map(({ text, tag }) => ({ text: fill(text), tag })),
    grid,
    step: isChosen ? durationText(stepMs) : undefined,
    filled: [...new Set(filled)],
    unfilled: queries.map(({ text }) => variableIn(fill(text))).find(Boolean),
    notes: [...stepNotes, ...sampling.notes],
  };
}
