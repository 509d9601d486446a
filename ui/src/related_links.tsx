// Links from a series, a host or an alert to its lines and traces. A link that would find nothing isn't offered.

import { selectorFor } from './analysis/promql';
import { findRelated } from './analysis/requests';
import type { Labels } from './api';
import { logsUrl, rangeParams } from './logs/links';
import type { Related } from './openapi';
import { type Loaded, useRequest } from './query';
import type { Span } from './time';
import { urlOf, useUrlState } from './url_state';

export interface Subject {
  labels: Labels;
  /** The PromQL that has made the series. */
  query?: string | undefined;
  span: Span;
}

export const tracesUrl = (conditions: string, span: Span) =>
  urlOf('traces', { q: `{ ${conditions} }`, ...rangeParams(span) });

export function useRelated({ labels, query, span }: Subject): Loaded<Related> {
  const tenant = useUrlState().params.get('tenant');
  const series = Object.values(labels).some(Boolean) ? selectorFor(labels) : undefined;
  const asked = { series, query, start: span.fromMs / 1e3, end: span.toMs / 1e3 };
  const key = series || query ? JSON.stringify([asked, tenant]) : undefined;
  return useRequest(key, (signal) => findRelated(asked, signal));
}

export function Links({ related: { lines, spans, warnings }, span }: { related: Related; span: Span }) {
  return (
    <>
      {lines && (
        <a href={logsUrl(lines, span)} title={lines}>
          Log lines
        </a>
      )}
      {spans && (
        <a href={tracesUrl(spans, span)} title={spans}>
          Traces
        </a>
      )}
      {warnings?.map((warning) => (
        <span key={warning} class="faint">
          {warning}
        </span>
      ))}
    </>
  );
}

export function RelatedLinks(subject: Subject) {
  const { data, error, loading } = useRelated(subject);
  if (error) return <span class="faint">Lines and traces weren’t searched: {error.message}</span>;
  if (data) return <Links related={data} span={subject.span} />;
  return loading ? <template class="loading" /> : null;
}
