// What there is, the busiest first: hosts, containers, processes. Without a query written.

import { useMemo } from 'preact/hooks';
import { get, type Labels } from '../api';
import { Sparkline } from '../chart';
import { DASHBOARDS, type Dashboard, type Detail, type Figure, questionOf } from '../dashboards';
import type { Line } from '../matrix';
import { Panel } from '../panel';
import { Empty, Placeholder, Problem, Search } from '../parts';
import { addressOf, change, usePlace } from '../place';
import { gridOf, LOCAL, queryRange, useAnswer } from '../query';
import { shortened } from '../series';
import { Split, useSplit } from '../split';
import { type Column, Table } from '../table';
import { type TimeRange, useTimeRange } from '../time';
import { show } from '../units';

interface Item {
  labels: Labels;
  name: string;
  /** By figure. */
  lines: (Line | undefined)[];
}

/** The dashboards for which there is something. */
function useThere() {
  const markers = DASHBOARDS.map(({ marker }) => marker).join('|');
  return useAnswer('markers', async (signal) => {
    const match = `{__name__=~"${markers}"}`;
    const names = await get<string[]>('label/__name__/values', { 'match[]': match, ...LOCAL }, { signal });
    return DASHBOARDS.filter(({ marker }) => names.includes(marker));
  });
}

const last = (line: Line | undefined): number => {
  const values = line?.values ?? [];
  // The newest step may have no sample yet.
  for (let at = values.length - 1; at >= 0 && at >= values.length - 4; at--) {
    const value = values[at];
    if (value !== null && value !== undefined) return value;
  }
  return Number.NaN;
};

/** How bad the worst figure of a row is, from 0 to 1. */
function heat(item: Item, figures: Figure[]): number {
  const shares = figures.map(({ full }, at) => (full ? last(item.lines[at]) / full : 0));
  return Math.max(0, ...shares.filter((share) => !Number.isNaN(share)));
}

function useItems(dashboard: Dashboard, time: TimeRange) {
  const grid = useMemo(() => gridOf(time, 60, 15), [time.fromMs, time.toMs]);
  const { params } = usePlace();
  return useAnswer(JSON.stringify([dashboard.id, grid, params.get('tenant')]), async (signal) => {
    const asked = dashboard.figures.map(({ query }) =>
      queryRange(query, grid, { signal, with: LOCAL, most: 1_000 }),
    );
    const answers = await Promise.all(asked);
    const items = new Map<string, Item>();
    for (const [at, { lines }] of answers.entries()) {
      for (const line of lines) {
        const values = dashboard.by.map((label) => line.labels[label] ?? '');
        const key = JSON.stringify(values);
        const name = values.filter(Boolean).join(' · ') || 'without a name';
        const item = items.get(key) ?? { labels: line.labels, name, lines: [] };
        item.lines[at] = line;
        items.set(key, item);
      }
    }
    return [...items.values()];
  });
}

function columnsOf(dashboard: Dashboard, items: Item[]): Column<Item>[] {
  const name: Column<Item> = {
    title: 'Name',
    cell: ({ name, labels }) => (
      <a href={addressOf('hosts', { kind: dashboard.id, ...chosenBy(dashboard, labels) })}>
        <bdi>{shortened(name, 60)}</bdi>
      </a>
    ),
    by: (item) => item.name,
  };
  const figures = dashboard.figures.map((figure, at): Column<Item> => {
    const most =
      figure.full ??
      Math.max(
        ...items.map((item) => Math.max(0, ...(item.lines[at]?.values ?? []).map((value) => value ?? 0))),
      );
    return {
      title: figure.title,
      figures: true,
      wide: at > 2,
      by: (item) => last(item.lines[at]),
      cell: (item) => {
        const value = last(item.lines[at]);
        const text = Number.isNaN(value) ? '–' : show(value, figure.unit);
        const high = figure.high !== undefined && value >= figure.high;
        return (
          <span class={`figure ${high ? 'high' : ''}`}>
            <Sparkline values={item.lines[at]?.values ?? []} max={most} label={`${figure.title} over time`} />
            <span>
              {high && <span class="unseen">high: </span>}
              {text}
            </span>
          </span>
        );
      },
    };
  });
  return [name, ...figures];
}

const chosenBy = ({ by }: Dashboard, labels: Labels): Record<string, string> =>
  Object.fromEntries(by.map((label) => [`l.${label}`, labels[label] ?? '']));

function List({ dashboard, time }: { dashboard: Dashboard; time: TimeRange }) {
  const { data: items, error } = useItems(dashboard, time);
  const search = usePlace().params.get('search') ?? '';
  const found = useMemo(() => {
    const wanted = (items ?? []).filter(({ name }) => name.toLowerCase().includes(search.toLowerCase()));
    const first = (item: Item) => last(item.lines[0]) || 0;
    return wanted.sort(
      (a, b) => heat(b, dashboard.figures) - heat(a, dashboard.figures) || first(b) - first(a),
    );
  }, [items, search, dashboard]);
  if (error && !items) return <Problem error={error} />;
  if (!items) return <Placeholder height={240} />;
  return (
    <>
      {(items.length > 8 || search) && <Search param="search" label={`Search ${items.length} names`} />}
      <Table
        caption={`${dashboard.title}, the busiest first`}
        columns={columnsOf(dashboard, items)}
        rows={found}
        maxHeight={580}
      />
      <div class={`panels ${dashboard.figures.length === 4 ? 'four' : ''}`}>
        {dashboard.figures.map(({ title, query, unit }) => (
          <Panel key={title} {...{ title, query, unit, time }} with={LOCAL} />
        ))}
      </div>
    </>
  );
}

function DetailPanel({ detail, matchers, time }: { detail: Detail; matchers: string; time: TimeRange }) {
  const wanted = useSplit(detail.title);
  const split = detail.split?.find((label) => label === wanted);
  const query = questionOf(detail, matchers, split);
  return (
    <Panel
      title={detail.title}
      query={query}
      unit={detail.unit}
      time={time}
      with={LOCAL}
      empty="This isn’t measured here."
    >
      <Split title={detail.title} labels={detail.split ?? []} by={/^\w+ by \((\w+)\)/.exec(query)?.[1]} />
    </Panel>
  );
}

function One({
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
      <p>
        <a href={addressOf('hosts', { kind: dashboard.id })}>← All {dashboard.title.toLowerCase()}</a>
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

export function Hosts() {
  const { params } = usePlace();
  const time = useTimeRange();
  const { data: there, error } = useThere();
  if (error) return <Problem error={error} />;
  if (!there) return <Placeholder height={240} />;
  const dashboard = there.find(({ id }) => id === params.get('kind')) ?? there[0];
  if (!dashboard) {
    return (
      <Empty>
        <h1>No hosts yet</h1>
        <p>
          Hosts appear here as soon as their metrics come: run node_exporter on them, and let a Prometheus or
          an agent send what it says to <code>{location.origin}/api/v1/write</code>.
        </p>
      </Empty>
    );
  }
  const chosen = dashboard.by.flatMap((label): [string, string][] => {
    const value = params.get(`l.${label}`);
    return value === null ? [] : [[label, value]];
  });
  if (chosen.length > 0) return <One dashboard={dashboard} labels={chosen} time={time} />;
  return (
    <>
      <h1>{dashboard.title}</h1>
      {there.length > 1 && (
        <div class="choice">
          {there.map(({ id, title }) => (
            <button
              key={id}
              type="button"
              aria-pressed={id === dashboard.id}
              onClick={() => change({ kind: id, search: undefined })}
            >
              {title}
            </button>
          ))}
        </div>
      )}
      <List key={dashboard.id} dashboard={dashboard} time={time} />
    </>
  );
}
