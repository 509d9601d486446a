// Which services call each other, with the rate, errors and latency of their requests.

import { useMemo, useState } from 'preact/hooks';
import { Empty, ErrorMessage, Notes, Placeholder } from '../../components';
import { query, useRequest } from '../../query';
import { shortened } from '../../series';
import { type Column, Table } from '../../table';
import { useTimeRange } from '../../time';
import { BOX, layoutOf, type Point } from '../../traces/graph_layout';
import {
  type Call,
  type GraphResults,
  graphQueries,
  type Service,
  type ServiceGraph,
  serviceGraphOf,
  type Traffic,
} from '../../traces/span_metrics';
import { callsTo } from '../../traces/traceql';
import { formatValue, plural, rateText } from '../../units';
import { urlOf } from '../../url_state';
import { Name } from './parts';

/** A service or call with at least this ratio of errors is marked. */
const FAILING_RATIO = 0.01;
/** A rate needs at least two samples. */
const MIN_RANGE_S = 60;
/** A wide map shrinks to this scale before it scrolls. */
const MIN_SCALE = 0.8;

const latencyText = (seconds: number) => (Number.isNaN(seconds) ? '–' : formatValue(seconds, 'seconds'));
const isFailing = (traffic: Traffic | undefined) => !!traffic && traffic.errorRatio >= FAILING_RATIO;
const loadText = ({ perSecond, p95Seconds }: Traffic) =>
  `${rateText(perSecond)} · p95 ${latencyText(p95Seconds)}`;

function ratioText(ratio: number): string {
  if (Number.isNaN(ratio)) return '–';
  return ratio > 0 && ratio < 1e-4 ? '< 0.01 %' : formatValue(ratio, 'ratio');
}

const errorsText = ({ errorRatio }: Traffic) =>
  errorRatio > 0 ? `${ratioText(errorRatio)} errors` : 'no errors';

/** The two lines below a service's name. */
function linesOf({ traffic, work }: Service): string[] {
  if (!traffic)
    return work ? [rateText(work.perSecond).replace('/', ' spans/'), errorsText(work)] : ['sends no spans'];
  // Show the errors of the service's internal work if they are worse than those of its requests, so that
  // successful requests don't hide failing jobs.
  const isWorse =
    work && work.errorRatio > 0 && !isFailing(traffic) && (isFailing(work) || !traffic.errorRatio);
  return [loadText(traffic), isWorse ? `${ratioText(work.errorRatio)} internal errors` : errorsText(traffic)];
}

function curve(points: Point[]): string {
  return points
    .map(({ x, y }, at) => {
      const before = points[at - 1];
      return before
        ? `C${(before.x + x) / 2} ${before.y} ${(before.x + x) / 2} ${y} ${x} ${y}`
        : `M${x} ${y}`;
    })
    .join('');
}

/** A call of a service to itself, above its box. */
const loop = ({ x, y }: Point) => `M${x + BOX.width - 48} ${y}c0 -22 28 -22 28 0`;

function searchFor({ name, hasSpans, traffic }: Service): Record<string, string> {
  if (hasSpans) return { service: name };
  // A client that sends no spans, such as a user, isn't named in any span, so there is nothing to search for.
  return traffic ? { q: callsTo(name) } : {};
}

function Box({ service, at, onPoint }: { service: Service; at: Point; onPoint: (name?: string) => void }) {
  const { name, hasSpans, traffic, work } = service;
  const lines = linesOf(service);
  return (
    <a
      href={urlOf('traces', searchFor(service))}
      class={`${isFailing(traffic) || isFailing(work) ? 'failing' : ''} ${hasSpans ? '' : 'peer'}`}
      onPointerEnter={() => onPoint(name)}
      onPointerLeave={() => onPoint()}
      onFocus={() => onPoint(name)}
      onBlur={() => onPoint()}
    >
      <rect {...at} {...BOX} rx="10" aria-hidden="true">
        <title>{shortened(name, 200)}</title>
      </rect>
      <g clip-path="url(#box-text)" transform={`translate(${at.x + 12} ${at.y})`}>
        <text class="name" y="21">
          {shortened(name, 19)}
        </text>{' '}
        <text y="39">{lines[0]}</text>{' '}
        <text class="errors" y="56">
          {lines[1]}
        </text>
      </g>
    </a>
  );
}

function Drawing({ graph: { services, calls } }: { graph: ServiceGraph }) {
  const { width, height, boxes, routes } = useMemo(
    () =>
      layoutOf(
        services.map(({ name }) => name),
        calls,
      ),
    [services, calls],
  );
  const [pointed, point] = useState<string>();
  const busiest = Math.max(Number.MIN_VALUE, ...calls.map(({ perSecond }) => perSecond));
  return (
    <div class="scroll service-map">
      <svg
        viewBox={`0 0 ${width} ${height}`}
        role="group"
        aria-label="Service map"
        style={{ minWidth: `${width * MIN_SCALE}px`, maxWidth: `${width}px` }}
      >
        {/* A name with wide letters must not leave its box. */}
        <clipPath id="box-text">
          <rect width={BOX.width - 16} height={BOX.height} />
        </clipPath>
        {['arrow', 'failing-arrow'].map((id) => (
          <marker
            key={id}
            id={id}
            markerUnits="userSpaceOnUse"
            markerWidth="10"
            markerHeight="10"
            refX="9"
            refY="5"
            orient="auto"
          >
            <path d="M0 0L10 5L0 10z" />
          </marker>
        ))}
        {calls.map((call, at) => {
          const [route, box] = [routes.get(call), boxes.get(call.client)];
          const isDimmed = pointed !== undefined && pointed !== call.client && pointed !== call.server;
          return (
            <path
              key={at}
              class={`call ${isFailing(call) ? 'failing' : ''} ${isDimmed ? 'dimmed' : ''}`}
              d={route ? curve(route) : box && loop(box)}
              stroke-width={1 + 2 * Math.sqrt(call.perSecond / busiest)}
              marker-end={`url(#${isFailing(call) ? 'failing-arrow' : 'arrow'})`}
            >
              <title>{`${shortened(call.client, 60)} → ${shortened(call.server, 60)}: ${loadText(call)}, ${errorsText(call)}`}</title>
            </path>
          );
        })}
        {services.map((service) => {
          const at = boxes.get(service.name);
          return at && <Box key={service.name} {...{ service, at }} onPoint={point} />;
        })}
      </svg>
    </div>
  );
}

const column = (title: string, field: keyof Traffic, text: (value: number) => string): Column<Call> => ({
  title,
  figures: true,
  by: (call) => call[field],
  cell: (call) => text(call[field]),
});

const COLUMNS: Column<Call>[] = [
  {
    title: 'Client → server',
    by: ({ client, server }) => `${client} ${server}`,
    cell: ({ client, server }) => (
      <>
        <Name text={client} /> → <Name text={server} />
      </>
    ),
  },
  column('Rate', 'perSecond', rateText),
  column('Errors', 'errorRatio', ratioText),
  column('p95', 'p95Seconds', latencyText),
];

export function ServiceMap() {
  const { fromMs, toMs } = useTimeRange();
  const { data, error, loading } = useRequest(`${fromMs} ${toMs}`, async (signal) => {
    const queries = Object.entries(graphQueries(Math.max(MIN_RANGE_S, Math.round((toMs - fromMs) / 1e3))));
    const results = queries.map(async ([name, expression]) => [
      name,
      await query(expression, toMs, { signal }),
    ]);
    return serviceGraphOf(Object.fromEntries(await Promise.all(results)) as GraphResults);
  });
  if (error) return <ErrorMessage error={error} />;
  if (!data) return <Placeholder height={320} />;
  const { services, calls, omitted } = data;
  if (services.length === 0) {
    return (
      <Empty>
        No services in this time range. The map is drawn from the metrics that the cluster derives from{' '}
        <a href={urlOf('traces')}>spans</a>, so a new service takes about a minute to appear.
      </Empty>
    );
  }
  const cut = `The map shows the busiest services. It leaves out ${plural(omitted.services, 'service')} and ${plural(omitted.calls, 'connection')}.`;
  return (
    <div class={`result found ${loading ? 'loading' : ''}`}>
      <Notes notes={omitted.services + omitted.calls > 0 ? [cut] : []} />
      <Drawing graph={data} />
      <p class="help faint">
        Figures cover the whole time range. Red marks at least {formatValue(FAILING_RATIO, 'ratio')} errors,
        and a dashed box sends no spans itself. A service without requests shows its spans instead. Click a
        service to see its traces.
      </p>
      {calls.length > 0 && (
        <Table
          caption="Requests between services"
          columns={COLUMNS}
          rows={calls}
          sorted={{ column: 1, down: true }}
        />
      )}
    </div>
  );
}
