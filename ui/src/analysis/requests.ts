// Requests to the analyzer, and the types of their responses. Times are Unix seconds.

import type { ApiResponse, Labels, Params } from '../api';
import type { Diagnosis, Explanations, Related, SeriesChange, SeriesKind } from '../openapi';
import { gridOf, LOCAL, requestQuery } from '../query';
import { idOf } from '../selection';
import { durationText, type Span } from '../time';
import { oneLine, withoutMetadata } from './promql';

export type Kind = SeriesKind;

export type Change = SeriesChange;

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

/** The queries for the lines and spans of a series. */
export const findRelated = async (params: Params, signal: AbortSignal) =>
  (await ask<Related>('analysis/related', { ...params, ...LOCAL }, signal)).data;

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
