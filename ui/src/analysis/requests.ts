// Requests to the analyzer, and the types of their responses. Times are Unix seconds.

import type { ApiResponse, Labels, Params } from '../api';
import { gridOf, requestQuery } from '../query';
import { idOf } from '../selection';
import { durationText, type Span } from '../time';
import { oneLine, withoutMetadata } from './promql';

export interface Explanations {
  /** The most unusual first. */
  series: { metric: Labels; score: number | null; sentence: string }[];
  total: number;
  warnings: string[];
}

export type Kind = 'errors' | 'latency' | 'load' | 'resources' | 'other';

export interface Change {
  metric: Labels;
  /** PromQL that draws what was compared, such as the rate of a counter. */
  query: string;
  kind: Kind;
  /** Set if what changed is whether the series exists. Its values are then 1 and 0. */
  presence?: 'appeared' | 'vanished';
  correlation: number;
  before: number;
  after: number;
  onset: number;
  /** The compared points, from the start of the diagnosis on. */
  values: (number | null)[];
  /** How many further series changed alike. `similar` has the queries of the first of them. */
  similarCount: number;
  similar: string[];
}

export interface Diagnosis {
  start: number;
  end: number;
  step: number;
  /** When the alert became active, or the time that was asked for. */
  time: number;
  subject: Change | null;
  changes: Change[];
  compared: number;
  warnings: string[];
}

export interface Outliers {
  /** The series with a score above 1, the highest first. Their labels lack the metric name. */
  unlike: { labels: Labels; score: number }[];
  /** How many series have a score. */
  compared: number;
  notes: string[];
}

/** Series are compared at about this many points of the time range. */
const OUTLIER_POINTS = 120;

async function ask<T>(path: string, params: Params, signal: AbortSignal): Promise<ApiResponse<T>> {
  return (await requestQuery(path, params, { signal })).json();
}

export const explain = async (params: Params, signal: AbortSignal) =>
  (await ask<Explanations>('analysis/explain', params, signal)).data;

export const diagnose = async (params: Params, signal: AbortSignal) =>
  (await ask<Diagnosis>('analysis/diagnose', params, signal)).data;

/** Compares the series of an expression with each other over a time range. */
export async function findOutliers(
  expression: string,
  span: Span,
  params: Params,
  signal: AbortSignal,
): Promise<Outliers> {
  const range = durationText(span.toMs - span.fromMs);
  const step = durationText(gridOf(span, OUTLIER_POINTS).step * 1e3);
  const query = `outlier_score((${oneLine(expression)})[${range}:${step}] @ end())`;
  const { data, warnings, infos } = await ask<{ result: { metric: Labels; value: [number, string] }[] }>(
    'query',
    { query, time: span.toMs / 1e3, ...params },
    signal,
  );
  const scored = data.result
    .map(({ metric, value }) => ({ labels: metric, score: Number(value[1].replace('Inf', 'Infinity')) }))
    .filter(({ score }) => !Number.isNaN(score));
  return {
    unlike: scored.filter(({ score }) => score > 1).sort((a, b) => b.score - a.score),
    compared: scored.length,
    notes: [...(warnings ?? []), ...(infos ?? [])],
  };
}

/** Identifies a series across the analyzer's functions, which drop the metric name. */
export const keyOf = (labels: Labels) => idOf(withoutMetadata(labels));
