// Follows a link with the id of a trace, or with the labels of a series: finds the query for its lines, and puts that into the URL.

import { useLayoutEffect } from 'preact/hooks';
import { selectorFor } from '../../analysis/promql';
import { findRelated } from '../../analysis/requests';
import type { Labels } from '../../api';
import { Empty, ErrorMessage, Placeholder } from '../../components';
import { LabelList } from '../../labels';
import { type Lookups, queryForTrace } from '../../logs/related';
import { queryLogInstant } from '../../logs/requests';
import { useRequest } from '../../query';
import { type Span, useTimeRange } from '../../time';
import { traceIdOf } from '../../traces/ids';
import { setParams, urlOf, useUrlState } from '../../url_state';

const isSubject = (name: string) => /^(trace|span|service|l\..+)$/.test(name);

export const hasSubject = (params: URLSearchParams) =>
  [...params.keys()].some((name) => name === 'trace' || name.startsWith('l.'));

function lookupsIn(span: Span, signal: AbortSignal): Lookups {
  return {
    rangeMs: span.toMs - span.fromMs,
    services: async (counts) =>
      (await queryLogInstant(counts, span.toMs, { signal })).map(
        ({ labels }) => labels['service_name'] ?? '',
      ),
  };
}

async function queryForLabels(labels: Labels, { fromMs, toMs }: Span, signal: AbortSignal) {
  const asked = { series: selectorFor(labels), start: fromMs / 1e3, end: toMs / 1e3 };
  const { lines, warnings = [] } = await findRelated(asked, signal);
  if (!lines && warnings.length > 0) throw new Error(warnings.join('; '));
  return lines;
}

export function Related() {
  const { params } = useUrlState();
  const time = useTimeRange();
  const subject = [...params].filter(([name]) => isSubject(name));
  const labels: Labels = Object.fromEntries(
    subject.flatMap(([name, value]) => (name.startsWith('l.') ? [[name.slice(2), value]] : [])),
  );
  const trace = traceIdOf(params.get('trace') ?? '');
  const span = /^[0-9a-f]{16}$/.exec(params.get('span') ?? '')?.[0];
  const { data, error, loading } = useRequest(JSON.stringify([subject, time.fromMs, time.toMs]), (signal) => {
    const lookups = lookupsIn(time, signal);
    const service = params.get('service') ?? undefined;
    return trace ? queryForTrace({ trace, span, service }, lookups) : queryForLabels(labels, time, signal);
  });
  useLayoutEffect(() => {
    const removed = Object.fromEntries(subject.map(([name]) => [name, undefined]));
    if (data) setParams({ ...removed, query: data }, { replace: true });
  }, [data]);
  if (loading || data) return <Placeholder height={240}>Looking for the lines…</Placeholder>;
  if (error) return <ErrorMessage error={error} />;
  return (
    <Empty>
      <h2>No lines in this time range</h2>
      {params.has('trace') ? (
        <p>
          No line has the trace id <code>{params.get('trace')}</code> in its text or its metadata.
        </p>
      ) : (
        <p>
          No lines belong to these labels: <LabelList labels={labels} />
        </p>
      )}
      <p>
        <a href={urlOf('logs')}>Show all lines of this time range</a>
      </p>
    </Empty>
  );
}
