// The overview: what needs attention in the user's systems, and then the health of the cluster.

import { useLayoutEffect } from 'preact/hooks';
import { get } from '../api';
import { caller, isLimitedToTenants } from '../caller';
import { nodeNow } from '../clock';
import { type Group, type Health, healthOf, leaderOf, type Starting } from '../cluster';
import { styleColourOf } from '../colours';
import { Empty, ErrorMessage, Placeholder, StatusIcon } from '../components';
import { Lazy } from '../lazy';
import type { Node } from '../openapi';
import { Panel } from '../panel';
import { type StatusHistory, usePolled, useStatus } from '../polling';
import { LOCAL, query } from '../query';
import { useStore } from '../store';
import { timeControls, useTimeRange, viewDefaults } from '../time';
import { count } from '../units';
import { urlOf } from '../url_state';
import { Checks } from './overview/checks';
import { NodeCards } from './overview/nodes';
import { Shards } from './overview/shards';
import { WhatToDo } from './overview/what_to_do';

function Waiting({ starting }: { starting: Starting }) {
  const reasons = starting.waitsFor.filter((reason) => reason !== 'starting');
  return (
    <section class="health warn">
      <StatusIcon state="warn" />
      <div>
        <h1>Node {starting.node} is starting.</h1>
        {reasons.length > 0 && (
          <>
            <p>It is waiting for:</p>
            <ul>
              {reasons.map((reason) => (
                <li key={reason}>{reason}</li>
              ))}
            </ul>
          </>
        )}
        <p class="faint">This view updates automatically.</p>
      </div>
    </section>
  );
}

function Ring({ groups, nodes }: { groups: Group[]; nodes: Node[] }) {
  const shards = groups
    .filter(({ slots }) => slots > 0)
    .map((group) => ({ ...group, leaderNode: leaderOf(group) ?? null }));
  const all = shards.reduce((sum, { slots }) => sum + slots, 0);
  const least = Math.min(...shards.map(({ slots }) => slots));
  const max = Math.max(...shards.map(({ slots }) => slots));
  const percent = (slots: number) => `${((slots / all) * 100).toFixed(1)} %`;
  const range = percent(least) === percent(max) ? percent(max) : `${percent(least)} to ${percent(max)}`;
  const colour = (node: number | null) =>
    node === null ? 'var(--bad)' : styleColourOf(nodes.findIndex(({ id }) => id === node));
  return (
    <section class="ring">
      <h2>Shard distribution</h2>
      <p class="faint">
        {shards.length === 1
          ? 'One shard owns all series.'
          : `${count(shards.length)} shards each own ${range} of the hash ring.`}
      </p>
      <div class="bar" role="img" aria-label={`Each shard owns ${range}`}>
        {shards.map(({ group, slots, leaderNode }) => (
          <div
            key={group}
            title={`Shard ${group}: ${percent(slots)}, ${leaderNode === null ? 'no leader' : `led by node ${leaderNode}`}`}
            style={{
              flexGrow: slots,
              background: colour(leaderNode),
            }}
          >
            {shards.length <= 32 && <span>{group}</span>}
          </div>
        ))}
      </div>
      <ul class="legend">
        {[...nodes.map(({ id }) => id), null].map((id) => {
          const slots = shards.reduce((sum, shard) => sum + (shard.leaderNode === id ? shard.slots : 0), 0);
          return (
            slots > 0 && (
              <li key={id}>
                <i class="swatch" style={{ background: colour(id) }} />
                {id === null ? 'No leader' : `Node ${id} leads`} <b>{percent(slots)}</b>
              </li>
            )
          );
        })}
      </ul>
    </section>
  );
}

/**
 * Selects the nodes' own series. If the nodes are also scraped, these series exist twice with different
 * labels, so the queries below use `max` to count them once.
 */
const OWN = '{job="quorate"}';
const CHARTS = [
  {
    title: 'Samples received',
    query: `sum by (instance) (max by (instance, protocol) (rate(quorate_received_samples_total${OWN}[1m])))`,
    unit: '/s',
  },
  {
    title: 'Samples rejected',
    id: 'Samples refused',
    query: `sum by (reason) (max by (instance, reason) (rate(quorate_rejected_samples_total${OWN}[1m])))`,
    unit: '/s',
    empty: 'No samples were rejected in this time range.',
  },
  {
    title: 'Log sync latency, p99',
    id: 'Log sync, slowest 1 %',
    query: `histogram_quantile(0.99, sum by (instance, le) (rate(quorate_log_sync_seconds_bucket${OWN}[1m])))`,
    unit: 'seconds',
  },
  {
    title: 'Query latency, p99',
    id: 'Queries, slowest 1 %',
    query: `histogram_quantile(0.99, sum by (instance, le) (rate(quorate_http_request_duration_seconds_bucket{job="quorate", handler=~"query|query_range"}[1m]))) >= 0`,
    unit: 'seconds',
    empty: 'No queries in this time range.',
  },
  {
    title: 'CPU, in cores',
    query: `max by (instance) (rate(process_cpu_seconds_total${OWN}[1m]))`,
    unit: 'plain',
  },
  {
    title: 'Resident memory',
    query: `max by (instance) (process_resident_memory_bytes${OWN})`,
    unit: 'bytes',
  },
] as const;

/** For this long after a start, the first samples are awaited. */
const STARTING_MS = 60_000;
const HISTORY_POLL_MS = 30_000;

/**
 * Shortens the default time range on a new cluster, because an hour has steps of half a minute and would show
 * almost nothing. Returns whether the cluster is starting.
 */
function useFirstMinutes(): boolean {
  const { data } = usePolled(HISTORY_POLL_MS, 'history', async (signal) => {
    const [{ startTime }, older] = await Promise.all([
      get<{ startTime: string }>('status/runtimeinfo', {}, { signal }),
      query(`count(last_over_time(process_start_time_seconds${OWN}[1h] offset 5m))`, nodeNow(), {
        signal,
        tenant: 'default',
        with: LOCAL,
      }),
    ]);
    return { isNew: older.length === 0, isStarting: nodeNow() - Date.parse(startTime) < STARTING_MS };
  });
  const { isNew = false, isStarting = false } = data ?? {};
  useLayoutEffect(() => {
    if (!isNew) return;
    viewDefaults.set({ from: 'now-5m', ...(isStarting && { refresh: '2s' }) });
    return () => viewDefaults.set(undefined);
  }, [isNew, isStarting]);
  return isStarting;
}

function Charts({ nodes }: { nodes: Node[] | undefined }) {
  const time = useTimeRange();
  const why = useFirstMinutes()
    ? 'Waiting for the first samples.'
    : 'The nodes have stored no values in this time range.';
  return (
    <section aria-label="Charts">
      <div class="panels six">
        {CHARTS.map((chart) => (
          // Nodes write their own metrics to the default tenant, whichever tenant is selected.
          <Panel
            key={chart.title}
            {...chart}
            empty={'empty' in chart ? chart.empty : why}
            time={time}
            instances={nodes?.map(({ id, http }) => [http, `Node ${id}`])}
            with={LOCAL}
            tenant="default"
          />
        ))}
      </div>
    </section>
  );
}

function Cluster({ seen, health }: { seen: StatusHistory | undefined; health: Health | undefined }) {
  return (
    <>
      {health ? (
        <section id="cluster" class={`health cluster ${health.state}`} role="status">
          <StatusIcon state={health.state} />
          <h2>{health.summary}</h2>
        </section>
      ) : (
        <Placeholder height={290}>Loading cluster status…</Placeholder>
      )}
      <WhatToDo problems={health?.problems ?? []} />
      {seen && (seen.status.isChanging || !seen.status.nodes.every(({ up }) => up)) && (
        <Lazy render={(more) => <more.Membership />} />
      )}
      {seen && <NodeCards seen={seen} />}
      {/* The charts load without waiting for the status. */}
      <Charts key="charts" nodes={seen?.status.nodes} />
      {seen?.status.backups?.usesArchive && <Lazy render={(more) => <more.Archive />} />}
      {seen && <Shards status={seen.status} />}
      {seen && <Ring groups={seen.status.groups} nodes={seen.status.nodes} />}
    </>
  );
}

function OfTenant() {
  return (
    <>
      <Checks cluster="hidden" />
      <Empty>
        Your metrics are under <a href={urlOf('dashboards')}>Dashboards</a>,{' '}
        <a href={urlOf('metrics-browser')}>Metrics</a> and <a href={urlOf('explore')}>Explore</a>. The
        cluster’s health requires the role <code>read@*</code>.
      </Empty>
    </>
  );
}

export default function Overview() {
  const who = useStore(caller);
  const isLimited = !!who && isLimitedToTenants(who);
  const { response, seen } = useStatus(!isLimited);
  const { data, error } = response;
  const isHidden = isLimited || (!!error?.needsLogin && error.status === 403);
  // Hide the time controls together with the cluster's charts, because nothing else here has a time range.
  useLayoutEffect(() => {
    timeControls.set(!isHidden);
    return () => timeControls.set(true);
  }, [isHidden]);
  if (isHidden) return <OfTenant />;
  if (error?.needsLogin || error?.kind === 'proxy') return <ErrorMessage error={error} />;
  if (data && !data.nodes) return <Waiting starting={data} />;
  let health = seen && healthOf(seen.status);
  if (error) {
    const summary =
      seen && error.status === 0
        ? `Node ${seen.status.node}, which serves this web UI, is unreachable. Open the web UI of another node.`
        : `The cluster status could not be loaded: ${error.message}`;
    health = { state: 'bad', summary, problems: [] };
  }
  return (
    <>
      <Checks cluster={health} />
      <Cluster seen={seen} health={health} />
    </>
  );
}
