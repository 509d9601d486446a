// The traces that a search has found.

import { useMemo } from 'preact/hooks';
import { nodeNow } from '../../clock';
import { Empty, ErrorMessage, Notes, Placeholder, StatusIcon, Toggle } from '../../components';
import { type Loaded, useRequest } from '../../query';
import { shortened } from '../../series';
import { type Column, Table } from '../../table';
import { clockText, dayText, useTimeRange } from '../../time';
import { type MatchedSpan, type Names, type Summary, searchTraces } from '../../traces/requests';
import { count, plural } from '../../units';
import { navigate, setParams, useUrlState } from '../../url_state';
import type { Zone } from '../../zone';
import { millisText, Name, nanosText, withSearch } from './parts';
import { Scatter } from './scatter';

const LIMITS = [50, 200, 1_000] as const;
const MAX_NAMED_SERVICES = 3;
/** The maximum number of values that fit into a row. */
const MAX_VALUES = 12;

/**
 * A trace, or one of its matched spans. A span has the fields of its trace, so that sorting keeps the span
 * below the trace.
 */
type Listed = Summary & { span?: MatchedSpan };

function listedOf(traces: Summary[]): Listed[] {
  const seen = new Map<string, Set<string>>();
  for (const [key, value] of traces.flatMap(({ matched }) => matched.flatMap(({ values }) => values)))
    seen.set(key, (seen.get(key) ?? new Set()).add(value));
  // A value that is the same in every span usually just repeats a condition of the query. It is sorted last,
  // so that it is cut off first.
  const isSame = ([key]: [string, string]) => Number(seen.get(key)?.size === 1);
  const ordered = (span: MatchedSpan) => ({
    ...span,
    values: [...span.values].sort((a, b) => isSame(a) - isSame(b)).slice(0, MAX_VALUES),
  });
  return traces.flatMap((trace) => [
    trace,
    ...trace.matched.map((span) => ({ ...trace, span: ordered(span) })),
  ]);
}

const linkTo = ({ id, span }: Listed) => withSearch({ trace: id, ...(span && { span: span.id }) });

function matchedCell(row: Listed) {
  const { span, matched, moreMatched } = row;
  if (!span) return null;
  const title = span.values.map(([key, value]) => shortened(`${key}=${value}`, 500)).join('\n');
  return (
    <div class="matched">
      <span>
        <a href={linkTo(row)} tabIndex={-1}>
          <Name text={span.name} />
        </a>{' '}
        <span class="faint">{nanosText(span.durationNs)}</span>
      </span>
      <span class="matched-values" title={title}>
        {span.values.map(([key, value], at) => (
          <span key={at} class="label">
            <span class="name">
              <Name text={key} />
            </span>
            =<bdi>{shortened(value, 200)}</bdi>{' '}
          </span>
        ))}
      </span>
      {moreMatched > 0 && span.id === matched.at(-1)?.id && (
        <span class="faint further">and {count(moreMatched)} more</span>
      )}
    </div>
  );
}

function columnsOf(traces: Summary[], zone: Zone): Column<Listed>[] {
  const longestMs = Math.max(1, ...traces.map(({ durationMs }) => durationMs));
  const today = dayText(nodeNow(), zone);
  return [
    {
      title: 'Trace',
      by: ({ service, name }) => `${service} ${name}`,
      cell: ({ id, service, name }) => (
        // Tab skips this link, because the keyboard selects the whole row.
        <a href={withSearch({ trace: id })} tabIndex={-1}>
          <b>
            <Name text={service} />
          </b>{' '}
          {name && <Name text={name} />}
        </a>
      ),
    },
    {
      title: 'Services',
      wide: true,
      cell: ({ services }) => (
        <span class="services faint" title={services.slice(0, 50).join(', ')}>
          <Name text={services.slice(0, MAX_NAMED_SERVICES).join(', ')} />
          {services.length > MAX_NAMED_SERVICES && <span>+{services.length - MAX_NAMED_SERVICES}</span>}
        </span>
      ),
    },
    {
      title: 'Start',
      wide: true,
      by: ({ startMs }) => startMs,
      cell: ({ startMs }) => `${dayText(startMs, zone).replace(today, '')} ${clockText(startMs, zone)}`,
    },
    {
      title: 'Spans',
      figures: true,
      wide: true,
      by: ({ spans }) => spans,
      cell: ({ spans }) => count(spans),
    },
    {
      title: 'Errors',
      figures: true,
      by: ({ errors }) => errors,
      cell: ({ errors }) =>
        errors > 0 && (
          <>
            <StatusIcon state="bad" /> {count(errors)}
          </>
        ),
    },
    {
      title: 'Duration',
      figures: true,
      by: ({ durationMs }) => durationMs,
      cell: ({ durationMs }) => (
        <span class="duration">
          {millisText(durationMs)}
          <span>
            <i style={{ width: `${(durationMs / longestMs) * 100}%` }} />
          </span>
        </span>
      ),
    },
  ];
}

function NoSpans() {
  const base = new URL('.', location.href).href;
  return (
    <Empty>
      <h2>No traces yet</h2>
      <p>
        Send spans with OpenTelemetry’s protocol (OTLP), to the same ports as metrics: by HTTP to{' '}
        <code>/v1/traces</code>, or by gRPC. For an OpenTelemetry SDK, set:
      </p>
      <pre>
        OTEL_EXPORTER_OTLP_TRACES_ENDPOINT={base}v1/traces{'\n'}
        OTEL_EXPORTER_OTLP_TRACES_PROTOCOL=http/protobuf
      </pre>
    </Empty>
  );
}

export function Results({ query, services }: { query: string; services: Loaded<Names> }) {
  const { params } = useUrlState();
  const time = useTimeRange();
  const limit = LIMITS.find((one) => String(one) === params.get('limit')) ?? LIMITS[0];
  const { data, error, loading } = useRequest(
    JSON.stringify([query, time.fromMs, time.toMs, limit]),
    async (signal) => ({
      ...(await searchTraces(query, time, limit, signal)),
      limit,
      range: time,
      // Matched spans are listed only if the query has a condition, because otherwise every span matches.
      hasMatches: !/^\s*\{\s*\}\s*$/.test(query),
    }),
  );
  const isBrief = params.has('brief') || !data?.hasMatches;
  const rows = useMemo(() => (isBrief ? (data?.traces ?? []) : listedOf(data.traces)), [data, isBrief]);
  if (error) return <ErrorMessage error={error} />;
  if (!data || (data.traces.length === 0 && (loading || (services.loading && !services.data))))
    return <Placeholder height={240} />;
  const { traces, warnings } = data;
  const isCut = traces.length >= data.limit;
  const more = isCut && LIMITS.find((one) => one > data.limit);
  const open = (row: Listed, event: MouseEvent | KeyboardEvent) => {
    // A link handles its own clicks, which may open a new tab.
    if (!(event.target as Element).closest('a')) navigate(linkTo(row));
  };
  return (
    <>
      {services.error && <ErrorMessage error={services.error} />}
      <Notes notes={[...warnings, ...(services.data?.warnings ?? [])]} />
      {traces.length > 0 ? (
        <div class={`result found ${loading ? 'loading' : ''}`}>
          <div class="controls">
            <p class="facts faint" role="status">
              {isCut
                ? `The newest ${count(traces.length)} traces. More may match. `
                : plural(traces.length, 'trace')}
              {more && (
                <button type="button" class="link" onClick={() => setParams({ limit: String(more) })}>
                  Show up to {count(more)}
                </button>
              )}
            </p>
            <p class="faint key">
              <i class="trace-dot" /> no errors <i class="trace-dot failed" /> with errors
            </p>
            {data.hasMatches && <Toggle param="brief">Hide matched spans</Toggle>}
          </div>
          <Scatter
            traces={traces}
            range={isCut || warnings.length > 0 ? undefined : data.range}
            zone={time.zone}
          />
          <Table
            caption="Traces"
            columns={columnsOf(traces, time.zone)}
            rows={rows}
            across={matchedCell}
            onRow={open}
            maxHeight={716}
          />
        </div>
      ) : services.data?.names.length === 0 ? (
        <NoSpans />
      ) : (
        <Empty>No traces match in this time range. Try a longer range or fewer conditions.</Empty>
      )}
    </>
  );
}
