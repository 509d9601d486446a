// Turns the targets of a panel into requests of Prometheus's, Loki's or Tempo's API.

import { type Sampling, UNMEASURED } from '../intervals';
import type { Order } from '../logs/lines';
import { isMetricQuery } from '../logs/logql';
import type { LineSearch } from '../logs/requests';
import type { Span } from '../time';
import { isTraceMetrics, TRACE_STEPS } from '../trace_metrics';
import { offsetMs, type Zone } from '../zone';
import { withFilters } from './filters';
import type { Json } from './frame';
import {
  interpolate,
  interpolateQuery,
  LOGQL,
  referencesOf,
  type Scope,
  without,
  withValues,
} from './interpolate';
import {
  builtIns,
  intervalMs,
  intervalsOf,
  lokiIntervalsOf,
  type Resolution,
  STEP_VARIABLE,
} from './intervals';
import { number, objects, text } from './read';
import { isForLoki, NO_SOURCES } from './sources';

const MAX_QUERIES = 100;
/** The maximum total length of a panel's queries and legends, with the variables filled in. */
const MAX_LENGTH = 1_000_000;
const MAX_RANGE_SERIES = 500;
const MAX_INSTANT_SERIES = 5_000;
/**
 * The maximum number of points in the result of a range query. A query with many steps may therefore return
 * fewer series.
 */
const MAX_POINTS = 1_000_000;
/** The default of Loki's data source. */
export const DEFAULT_MAX_LINES = 1_000;
/** The valid values of `resolution`. Loki's data source ignores any other value. */
const RESOLUTIONS = [1, 2, 3, 4, 5, 10];

/** The times at which a range query is evaluated. */
interface Steps {
  startMs: number;
  stepMs: number;
  count: number;
}

export interface SampleQuery {
  refId: string;
  expr: string;
  legend: string;
  format: 'time_series' | 'table' | 'heatmap';
  /** The steps of a range query, or the time of an instant query. */
  at: Steps | number;
  maxSeries: number;
  /** Settings that only a TraceQL query has. An instant query of TraceQL covers the time since `fromMs`. */
  traced?: { fromMs: number; exemplars: number | undefined };
  isLogQl?: true;
  /**
   * The inputs that, together with the series, decide the values of `$__interval`, `$__rate_interval` and the
   * like. The field is set only for a PromQL query that uses such a variable. Two queries that look equal
   * before their series are measured may differ afterwards if these inputs differ.
   */
  usesStep?: { unfilled: string; resolution: Resolution };
}

export interface LineQuery {
  refId: string;
  expr: string;
  isLogQl: true;
  search: Omit<LineSearch, 'query'>;
}

export type Query = SampleQuery | LineQuery;

/** Returns a target's PromQL or LogQL. If it has neither, returns its TraceQL metrics query. */
export function queryTextOf({ expr, query, queryType }: Json): string {
  const isTraced = ['', 'traceql'].includes(text(queryType)) && isTraceMetrics(text(query));
  return text(expr) || (isTraced ? text(query) : '');
}

/** Writes a query under the keys that Grafana reads for its language. */
export function withQueryText(target: Json, typed: string): Json {
  const { expr: _, query: __, queryType: ___, ...rest } = target;
  if (isTraceMetrics(typed)) return { ...rest, queryType: 'traceql', query: typed };
  return { ...(isTraceMetrics(queryTextOf(target)) ? rest : target), expr: typed };
}

export const isInstant = (target: Json) =>
  target['instant'] === true || target['metricsQueryType'] === 'instant';

/** For Loki, `queryType` has replaced `instant`. */
export const isLokiInstant = ({ queryType, instant }: Json) =>
  queryType === 'instant' || (queryType !== 'range' && instant === true);

/** Returns the `refId` for an index: `A` to `Z`, then `AA` and so on. */
const letters = (index: number): string =>
  (index < 26 ? '' : letters(Math.floor(index / 26) - 1)) + String.fromCharCode(65 + (index % 26));

/** Returns the panel's targets. A target without a `refId` gets the first unused `refId`. */
export function targetsOf(panel: Json): Json[] {
  const targets = objects(panel['targets']);
  const taken = new Set(targets.map((target) => target['refId']));
  let next = 0;
  return targets.map((target) => {
    if (text(target['refId'])) return target;
    while (taken.has(letters(next))) next++;
    return { ...target, refId: letters(next++) };
  });
}

/**
 * Parses a query's minimum interval. A built-in variable means that there is no minimum, except for
 * `$__rate_interval`.
 */
function leastInterval(given: unknown, scope: Scope): Resolution['queryMs'] {
  const filled = interpolate(text(given), without(scope, STEP_VARIABLE)).trim();
  if (/^\$\{?__rate_interval\}?$/.test(filled)) return 'rate';
  if (/^\$\{?__/.test(filled)) return undefined;
  const ms = intervalMs(filled);
  if (filled && ms === undefined)
    throw new Error(`The interval “${filled}” is invalid. Use one like 30s or 5m.`);
  return ms;
}

/**
 * Returns the steps of a query. They are aligned to multiples of the step in the time zone, so that points
 * don't shift on a refresh.
 */
function stepsOf({ fromMs, toMs }: Span, stepMs: number, zone: Zone): Steps {
  const aheadMs = offsetMs(toMs, zone);
  const [first = 0, last = 0] = [fromMs, toMs].map((ms) => Math.floor((ms + aheadMs) / stepMs));
  return { startMs: first * stepMs - aheadMs, stepMs, count: last - first + 1 };
}

const maxSeriesOf = ({ count }: Steps) => Math.min(MAX_RANGE_SERIES, Math.floor(MAX_POINTS / count));

/** What the targets of a panel share. */
interface Setting {
  scope: Scope;
  span: Span;
  zone: Zone;
  width: number;
  maxDataPoints: number | undefined;
  panelMs: number | undefined;
  sampling: Sampling;
}

/**
 * Fills in the built-in variables that remain after the first interpolation. Some can remain because the
 * value of a dashboard's variable may itself be a reference, such as `$__rate_interval`.
 */
const withBuiltIns = (query: string, values: Record<string, string | number>) =>
  interpolate(query, withValues(new Map(), values));

export const hasStepVariable = (query: string) =>
  referencesOf(query).some((name) => STEP_VARIABLE.test(name));

/** Adds the ad hoc filters of a scope that are for the query's language. */
function filtered(query: string, scope: Scope, isLogQl: boolean): string {
  const filters = [...scope.values()].flatMap(({ adHoc }) =>
    adHoc?.isForLoki === isLogQl ? adHoc.filters : [],
  );
  return withFilters(query, filters, isLogQl);
}

function lokiQueryOf(target: Json, { scope, span, width, maxDataPoints, panelMs }: Setting): Query {
  const instant = isLokiInstant(target);
  const resolution = {
    maxDataPoints: Math.max(1, maxDataPoints || width),
    panelMs,
    // `$__range` refers to the panel's time range.
    queryMs: leastInterval(target['step'], withValues(scope, builtIns(span, { maxDataPoints: width }))),
    factor: RESOLUTIONS.find((factor) => factor === number(target['resolution'])),
  };
  const { stepMs, values } = lokiIntervalsOf(span, resolution, instant);
  const own = withValues(scope, values);
  const expr = filtered(withBuiltIns(interpolateQuery(queryTextOf(target), own, LOGQL), values), scope, true);
  const common = { refId: text(target['refId']), expr, isLogQl: true } as const;
  if (!isMetricQuery(expr)) {
    const wanted = Math.floor(number(target['maxLines']) ?? 0);
    const limit = wanted > 0 ? wanted : DEFAULT_MAX_LINES;
    const order: Order = target['direction'] === 'forward' ? 'oldest-first' : 'newest-first';
    return { ...common, search: { span: { fromMs: span.fromMs, toMs: span.toMs }, limit, order } };
  }
  const legend = interpolate(text(target['legendFormat']), own);
  if (instant) return { ...common, legend, format: 'table', at: span.toMs, maxSeries: MAX_INSTANT_SERIES };
  // As in Loki, the last step is at or after the end, so that it counts the newest lines.
  const first = Math.floor(span.fromMs / stepMs);
  const steps = { startMs: first * stepMs, stepMs, count: Math.ceil(span.toMs / stepMs) - first + 1 };
  return { ...common, legend, format: 'time_series', at: steps, maxSeries: maxSeriesOf(steps) };
}

function sampleQueriesOf(
  target: Json,
  { scope, span, zone, width, maxDataPoints, panelMs, sampling }: Setting,
): Query[] {
  const isTraced = isTraceMetrics(queryTextOf(target));
  const refId = text(target['refId']);
  const resolution = {
    maxDataPoints: Math.max(1, maxDataPoints || (isTraced ? TRACE_STEPS : width)),
    panelMs,
    queryMs: leastInterval(target['interval'], scope),
    factor: Math.max(1, number(target['intervalFactor']) ?? 1),
    leastStepMs: sampling.leastStepMs,
    slowestMs: sampling.slowestMs.get(refId),
  };
  const values = builtIns(span, resolution);
  const own = withValues(scope, values);
  const { format, range } = target;
  const instant = isInstant(target);
  const expr = withBuiltIns(interpolateQuery(queryTextOf(target), own), values);
  const unfilled = interpolateQuery(queryTextOf(target), without(own, STEP_VARIABLE));
  const usesStep = !isTraced && (resolution.queryMs === 'rate' || hasStepVariable(unfilled));
  const common = {
    refId,
    expr: isTraced ? expr : filtered(expr, scope, false),
    legend: interpolate(text(target['legendFormat']), own) || (isTraced ? '__auto' : ''),
    format: format === 'table' || format === 'heatmap' ? format : 'time_series',
    ...(isTraced && { traced: { fromMs: span.fromMs, exemplars: number(target['exemplars']) } }),
    ...(usesStep && { usesStep: { unfilled, resolution } }),
  } as const;
  // A count of spans depends on the step, so Tempo's `step` is exact and not a minimum. Tempo's steps ignore
  // the time zone.
  const fixedMs = isTraced ? number(leastInterval(target['step'], scope)) : undefined;
  const steps = stepsOf(span, fixedMs || intervalsOf(span, resolution).stepMs, isTraced ? 'UTC' : zone);
  return [
    ...(range === true || !instant ? [{ ...common, at: steps, maxSeries: maxSeriesOf(steps) }] : []),
    ...(instant ? [{ ...common, at: span.toMs, maxSeries: MAX_INSTANT_SERIES }] : []),
  ];
}

/**
 * Returns whether a panel runs queries. Grafana keeps a query in text and list panels, but doesn't run it.
 */
export const hasQueries = ({ type }: Json) => !['text', 'alertlist', 'dashlist'].includes(text(type));

/** The queries of a panel that is `width` pixels wide. Throws if the panel has an invalid setting. */
export function queriesOf(
  panel: Json,
  scope: Scope,
  span: Span,
  zone: Zone,
  width: number,
  sources = NO_SOURCES,
  sampling = UNMEASURED,
): Query[] {
  const targets = targetsOf(panel).filter((target) => target['hide'] !== true && queryTextOf(target).trim());
  if (targets.length > MAX_QUERIES)
    throw new Error(`The panel has ${targets.length} queries, and the limit is ${MAX_QUERIES}. Split it.`);
  const panelMs = number(leastInterval(panel['interval'], scope));
  const setting = {
    scope,
    span,
    zone,
    width,
    maxDataPoints: number(panel['maxDataPoints']),
    panelMs,
    sampling,
  };
  let length = 0;
  return targets.flatMap((target) => {
    const isLogQl = !!text(target['expr']) && isForLoki(panel, target, sources);
    const queries = isLogQl ? [lokiQueryOf(target, setting)] : sampleQueriesOf(target, setting);
    const [first] = queries;
    length += (first?.expr.length ?? 0) + (first && 'legend' in first ? first.legend.length : 0);
    if (length > MAX_LENGTH) throw new Error('The panel’s queries are too long. Select fewer values.');
    return queries;
  });
}
