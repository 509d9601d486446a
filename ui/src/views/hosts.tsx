// The Hosts view: the built-in dashboards for hosts, containers, services and processes. Silent hosts come
// first, then the rows that "Find the odd one out" has marked, then the busiest.

import { useMemo } from 'preact/hooks';
import { get, type Labels } from '../api';
import { Sparkline } from '../chart';
import { nodeNow } from '../clock';
import { ButtonGroup, Empty, ErrorMessage, Placeholder, Search, StatusIcon, Toggle } from '../components';
import type { Line } from '../matrix';
import { Panel } from '../panel';
import { gridOf, LOCAL, queryRange, useRequest } from '../query';
import { RelatedLinks } from '../related_links';
import { shortened } from '../series';
import { fetchSilentHosts } from '../silent_hosts';
import { Split, useSplit } from '../split';
import { DASHBOARDS, type Dashboard, type Detail, detailQuery, type Indicator } from '../standard_charts';
import { type Column, Table } from '../table';
import { lengthText, type TimeRange, useTimeRange } from '../time';
import { formatValue } from '../units';
import { setParams, urlOf, useUrlState } from '../url_state';
import { OddOnesList, rowKey, rowName, rowUrl, useOddOnes } from './hosts/odd_ones';

interface Item {
  labels: Labels;
  name: string;
  /** One line for each column of the dashboard. */
  lines: (Line | undefined)[];
  /** Set for a host that has stopped reporting. */
  silentForMs?: number;
}

/** The dashboards whose marker metric exists. */
function useAvailableDashboards() {
  const markers = DASHBOARDS.map(({ marker }) => marker).join('|');
  return useRequest('markers', async (signal) => {
    const match = `{__name__=~"${markers}"}`;
    const names = await get<string[]>('label/__name__/values', { 'match[]': match, ...LOCAL }, { signal });
    return DASHBOARDS.filter(({ marker }) => names.includes(marker));
  });
}

const last = (line: Line | undefined): number => {
  const values = line?.values ?? [];
  // Look back a few steps, because the newest step may have no sample yet.
  for (let at = values.length - 1; at >= 0 && at >= values.length - 4; at--) {
    const value = values[at];
    if (value !== null && value !== undefined) return value;
  }
  return Number.NaN;
};

const isSilent = (item: Item) => item.silentForMs !== undefined;

/**
 * Returns a row's current value, or NaN for a silent host. A rate still has values for some minutes after its
 * host has stopped reporting.
 */
const current = (item: Item, column: number) => (isSilent(item) ? Number.NaN : last(item.lines[column]));

/** The highest utilisation among a row's columns, from 0 to 1. */
function utilisation(item: Item, indicators: Indicator[]): number {
  const shares = indicators.map(({ full }, at) => (full ? last(item.lines[at]) / full : 0));
  return Math.max(0, ...shares.filter((share) => !Number.isNaN(share)));
}

function useItems(dashboard: Dashboard, time: TimeRange) {
  // A range such as "today" ends in the future, where no row has data, so the end is limited to now.
  const toMs = useMemo(() => Math.min(time.toMs, nodeNow()), [time.toMs]);
  const grid = gridOf({ fromMs: time.fromMs, toMs }, 60, 15);
  const { params } = useUrlState();
  return useRequest(JSON.stringify([dashboard.id, grid, params.get('tenant')]), async (signal) => {
    const requested = dashboard.indicators.map(({ query }) =>
      queryRange(query, grid, { signal, with: LOCAL, max: 1_000 }),
    );
    // Only hosts are reported as silent, because containers and processes are expected to come and go.
    const areHosts = dashboard.id === 'hosts' || dashboard.id === 'windows';
    const [responses, silent] = await Promise.all([
      Promise.all(requested),
      areHosts ? fetchSilentHosts(toMs, { signal, with: LOCAL }, dashboard.marker) : [],
    ]);
    const items = new Map<string, Item>();
    for (const [at, { lines }] of responses.entries()) {
      for (const line of lines) {
        const key = rowKey(dashboard, line.labels);
        const item = items.get(key) ?? {
          labels: line.labels,
          name: rowName(dashboard, line.labels),
          lines: [],
        };
        item.lines[at] = line;
        items.set(key, item);
      }
    }
    for (const { instance, silentForMs } of silent) {
      const labels = { instance };
      const key = rowKey(dashboard, labels);
      items.set(key, { labels, name: rowName(dashboard, labels), lines: [], ...items.get(key), silentForMs });
    }
    return [...items.values()];
  });
}

/** `oddIn` returns the titles of the columns in which a row is unlike the others. */
function columnsOf(dashboard: Dashboard, items: Item[], oddIn: (item: Item) => string[]): Column<Item>[] {
  const name: Column<Item> = {
    title: 'Name',
    cell: ({ name, labels, lines, silentForMs }) => (
      <>
        <a href={rowUrl(dashboard, labels)}>
          <bdi>{shortened(name, 60)}</bdi>
        </a>
        {silentForMs !== undefined ? (
          <span class="silent">
            {' '}
            <StatusIcon state="bad" /> silent<span class="wide"> for {lengthText(silentForMs)}</span>
          </span>
        ) : (
          lines.every((line) => Number.isNaN(last(line))) && <span class="faint"> (no recent data)</span>
        )}
      </>
    ),
    by: (item) => item.name,
  };
  const indicators = dashboard.indicators.map((indicator, at): Column<Item> => {
    const max =
      indicator.full ??
      Math.max(
        ...items.map((item) => Math.max(0, ...(item.lines[at]?.values ?? []).map((value) => value ?? 0))),
      );
    return {
      title: indicator.title,
      figures: true,
      wide: at > 2,
      by: (item) => current(item, at),
      cell: (item) => {
        const value = current(item, at);
        const text = Number.isNaN(value) ? '–' : formatValue(value, indicator.unit);
        const high = indicator.high !== undefined && value >= indicator.high;
        const odd = oddIn(item).includes(indicator.title);
        return (
          <span class={`figure ${high ? 'high' : odd ? 'odd' : ''}`}>
            <Sparkline
              values={item.lines[at]?.values ?? []}
              max={max}
              label={`${indicator.title} over time`}
            />
            <span>
              {high && <span class="unseen">high: </span>}
              {odd && <span class="unseen">unlike the others: </span>}
              {text}
            </span>
          </span>
        );
      },
    };
  });
  return [name, ...indicators];
}

function List({ dashboard, time }: { dashboard: Dashboard; time: TimeRange }) {
  const { data: items, error } = useItems(dashboard, time);
  const search = useUrlState().params.get('search') ?? '';
  const odd = useOddOnes(dashboard, time);
  const oddIn = ({ labels }: Item) =>
    odd.data?.rows.get(rowKey(dashboard, labels))?.columns.map(({ title }) => title) ?? [];
  const isOdd = (item: Item) => oddIn(item).length > 0;
  const found = useMemo(() => {
    const wanted = (items ?? []).filter(({ name }) => name.toLowerCase().includes(search.toLowerCase()));
    const first = (item: Item) => last(item.lines[0]) || 0;
    wanted.sort(
      (a, b) =>
        utilisation(b, dashboard.indicators) - utilisation(a, dashboard.indicators) || first(b) - first(a),
    );
    return wanted.sort(
      (a, b) => Number(isSilent(b)) - Number(isSilent(a)) || Number(isOdd(b)) - Number(isOdd(a)),
    );
  }, [items, search, dashboard, odd.data]);
  if (error && !items) return <ErrorMessage error={error} />;
  if (!items) return <Placeholder height={240} />;
  return (
    <>
      {error && <ErrorMessage error={error} />}
      <div class="controls">
        <Toggle param="odd">Find the odd one out</Toggle>
        {(items.length > 8 || search) && <Search param="search" label={`Search ${items.length} names`} />}
      </div>
      <OddOnesList dashboard={dashboard} loaded={odd} />
      <Table
        caption={`${dashboard.title}, ${odd.data?.rows.size ? 'odd ones' : 'busiest'} first`}
        columns={columnsOf(dashboard, items, oddIn)}
        isMarked={isOdd}
        rows={found}
        maxHeight={580}
      />
      <div class={`panels ${dashboard.indicators.length === 4 ? 'four' : ''}`}>
        {dashboard.indicators.map(({ title, id, query, unit }) => (
          <Panel key={title} {...{ title, id, query, unit, time }} with={LOCAL} />
        ))}
      </div>
    </>
  );
}

function DetailPanel({ detail, matchers, time }: { detail: Detail; matchers: string; time: TimeRange }) {
  const wanted = useSplit(detail.title);
  const split = detail.split?.find((label) => label === wanted);
  const query = detailQuery(detail, matchers, split);
  return (
    <Panel
      title={detail.title}
      id={detail.id}
      query={query}
      unit={detail.unit}
      time={time}
      with={LOCAL}
      empty="No data for this metric."
    >
      <Split title={detail.title} labels={detail.split ?? []} by={/^\w+ by \((\w+)\)/.exec(query)?.[1]} />
    </Panel>
  );
}

function RowDetails({
  dashboard,
  labels,
  time,
}: {
  dashboard: Dashboard;
  labels: [string, string][];
  time: TimeRange;
}) {
  const matchers = labels.map(([name, value]) => `${name}=${JSON.stringify(value)}`).join(', ');
  return (
    <>
      <p class="controls host-links">
        <a href={urlOf('hosts', { kind: dashboard.id })}>← All {dashboard.title.toLowerCase()}</a>
        <RelatedLinks labels={Object.fromEntries(labels)} span={time} />
      </p>
      <h1>
        <bdi>
          {labels
            .map(([, value]) => value)
            .filter(Boolean)
            .join(' · ')}
        </bdi>
      </h1>
      <div class="panels">
        {dashboard.details.map((detail) => (
          <DetailPanel key={detail.title} detail={detail} matchers={matchers} time={time} />
        ))}
      </div>
    </>
  );
}

export default function Hosts() {
  const { params } = useUrlState();
  const time = useTimeRange();
  const { data: available, error } = useAvailableDashboards();
  if (error) return <ErrorMessage error={error} />;
  if (!available) return <Placeholder height={240} />;
  const dashboard = available.find(({ id }) => id === params.get('kind')) ?? available[0];
  if (!dashboard) {
    return (
      <Empty>
        <h1>No hosts yet</h1>
        <p>
          Hosts appear here as soon as their metrics arrive. Run node_exporter on them, and have Prometheus or
          an agent remote-write its metrics to <code>{location.origin}/api/v1/write</code>.
        </p>
      </Empty>
    );
  }
  const chosen = dashboard.by.flatMap((label): [string, string][] => {
    const value = params.get(`l.${label}`);
    return value === null ? [] : [[label, value]];
  });
  if (chosen.length > 0) return <RowDetails dashboard={dashboard} labels={chosen} time={time} />;
  return (
    <>
      <h1>{dashboard.title}</h1>
      {available.length > 1 && (
        <ButtonGroup
          options={available.map(({ id }) => id)}
          chosen={dashboard.id}
          onChoice={(kind) => setParams({ kind, search: undefined })}
          titleOf={(kind) => available.find(({ id }) => id === kind)?.title}
        />
      )}
      <List key={dashboard.id} dashboard={dashboard} time={time} />
    </>
  );
}
