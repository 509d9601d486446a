// The data source of the editor's autocompletion. The node filters names by the typed text, because there may be tens
// of thousands.

import { get } from './api';
import type { PrometheusClient } from './editor';

const MAX_NAMES = 200;

type Matchers = Parameters<PrometheusClient['labelValues']>[2];

const quoted = (text: string) => JSON.stringify(text);
const escaped = (text: string) => text.replace(/[.*+?^${}()|[\]\\]/g, '\\$&');

/** Builds a selector from equality matchers. */
function selectorOf(metric?: string, matchers: Matchers = []): string | undefined {
  const parts = matchers.map(({ name, value }) => `${name}=${quoted(value)}`);
  if (metric) parts.push(`__name__=${quoted(metric)}`);
  return parts.length > 0 ? `{${parts.join(',')}}` : undefined;
}

/** A failed request only means that there are no completions, so the error is not shown. */
const quietly = <T>(response: Promise<T>, otherwise: T): Promise<T> => response.catch(() => otherwise);

export const completionClient: PrometheusClient = {
  labelNames: (metric) =>
    quietly(get<string[]>('labels', { 'match[]': selectorOf(metric), limit: MAX_NAMES, read: 'local' }), []),
  labelValues: (label, metric, matchers) => {
    const params = { 'match[]': selectorOf(metric, matchers), limit: MAX_NAMES, read: 'local' };
    return quietly(get<string[]>(`label/${encodeURIComponent(label)}/values`, params), []);
  },
  metricNames: (typed = '') => {
    const match = typed ? `{__name__=~${quoted(`(?i).*${escaped(typed)}.*`)}}` : undefined;
    return quietly(
      get<string[]>('label/__name__/values', { 'match[]': match, limit: MAX_NAMES, read: 'local' }),
      [],
    );
  },
  metricMetadata: () => quietly(get('metadata', { limit: 2_000, read: 'local' }), {}),
  series: async (metric, matchers) => {
    const match = selectorOf(metric, matchers);
    if (!match) return [];
    const found = await quietly(
      get<Record<string, string>[]>('series', { 'match[]': match, limit: MAX_NAMES, read: 'local' }),
      [],
    );
    return found.map((labels) => new Map(Object.entries(labels)));
  },
  flags: () => Promise.resolve({}),
};
