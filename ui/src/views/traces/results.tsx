// The traces that a search has found.

import { nodeNow } from '../../clock';
import { Empty, ErrorMessage, Notes, Placeholder, StatusIcon } from '../../components';
import { type Loaded, useRequest } from '../../query';
import { type Column, Table } from '../../table';
import { clockText, dayText, useTimeRange } from '../../time';
import { type Names, type Summary, searchTraces } from '../../traces/requests';
import { count, formatValue, plural } from '../../units';
import { navigate, setParams, useUrlState } from '../../url_state';
import { Name, withSearch } from './parts';

const LIMITS = [50, 200, 1_000] as const;
const MAX_NAMED_SERVICES = 3;

function columnsOf(traces: Summary[], utc: boolean): Column<Summary>[] {
  const longestMs = Math.max(1, ...traces.map(({ durationMs }) => durationMs));
  const today = dayText(nodeNow(), utc);
  return [
    {
      title: 'Trace',
      by: ({ service, name }) => `${service} ${name}`,
      cell: ({ id, service, name }) => (
        // The keyboard reaches the row instead.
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
      cell: ({ startMs }) => `${dayText(startMs, utc).replace(today, '')} ${clockText(startMs, utc)}`,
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
          {/* The API reports whole milliseconds. */}
          {durationMs > 0 ? formatValue(durationMs / 1e3, 'seconds') : '< 1 ms'}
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
    }),
  );
  if (error) return <ErrorMessage error={error} />;
  if (!data || (data.traces.length === 0 && (loading || (services.loading && !services.data))))
    return <Placeholder height={240} />;
  const { traces, warnings } = data;
  const isCut = traces.length >= data.limit;
  const more = isCut && LIMITS.find((one) => one > data.limit);
  const open = ({ id }: Summary, event: MouseEvent | KeyboardEvent) => {
    // A link handles its own clicks, which may open a new tab.
    if (!(event.target as Element).closest('a')) navigate(withSearch({ trace: id }));
  };
  return (
    <>
      {services.error && <ErrorMessage error={services.error} />}
      <Notes notes={[...warnings, ...(services.data?.warnings ?? [])]} />
      {traces.length > 0 ? (
        <div class={`result found ${loading ? 'loading' : ''}`}>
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
          <Table
            caption="Traces"
            columns={columnsOf(traces, time.utc)}
            rows={traces}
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
