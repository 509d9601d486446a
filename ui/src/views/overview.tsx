// The first look: is all well, and if not, what to do?

import type { VNode } from 'preact';
import { useEffect, useRef, useState } from 'preact/hooks';
import { alarmsOf } from '../alarms';
import type { Summary } from '../alerts';
import { get } from '../api';
import {
  type Group,
  judge,
  leaderOf,
  type Node,
  type Starting,
  type Status,
  type Trouble,
  type Verdict,
} from '../cluster';
import { styleColourOf } from '../colours';
import { Panel } from '../panel';
import { Placeholder, Problem, Sign } from '../parts';
import { addressOf, usePlace } from '../place';
import { LOCAL, useAnswer } from '../query';
import { useTimeRange } from '../time';
import { count } from '../units';
import { NodeCards } from './nodes';
import { Shards } from './shards';

/** How often the cluster is asked while somebody looks. */
const ASK_MS = 2_500;
/** Counting alerts costs a node more, since it reads them all. */
const ASK_ALERTS_MS = 15_000;
/** A node whose machine is gone refuses nothing: it just never answers. */
const PATIENCE_MS = 10_000;

/** Of this moment and of the one before, which gives rates. */
export interface Seen {
  status: Status;
  atMs: number;
  before?: { status: Status; atMs: number };
}

/** Asks again and again while the page can be seen, but never before the last answer is there. */
export function usePolled<T>(everyMs: number, key: string, fetch: (signal: AbortSignal) => Promise<T>) {
  const [beat, setBeat] = useState(0);
  const answer = useAnswer(`${key} ${beat}`, fetch);
  useEffect(() => {
    // A login asks anew by itself.
    if (answer.loading || answer.error?.wantsLogin) return;
    const timer = setInterval(() => document.hidden || setBeat((before) => before + 1), everyMs);
    return () => clearInterval(timer);
  }, [everyMs, answer]);
  return answer;
}

export function useStatus() {
  const answer = usePolled(ASK_MS, 'status', () =>
    get<Status | Starting>('status/cluster', {}, { signal: AbortSignal.timeout(PATIENCE_MS) }),
  );
  const seen = useRef<Seen>(undefined);
  const status = answer.data;
  if (status?.nodes && status !== seen.current?.status) {
    const { current } = seen;
    seen.current = {
      status,
      atMs: performance.now(),
      ...(current ? { before: { status: current.status, atMs: current.atMs } } : {}),
    };
  }
  return { answer, seen: seen.current };
}

function Waiting({ starting }: { starting: Starting }) {
  const reasons = starting.waitsFor.filter((reason) => reason !== 'starting');
  return (
    <section class="verdict warn">
      <Sign state="warn" />
      <div>
        <h1>Node {starting.node} is starting.</h1>
        {reasons.length > 0 && (
          <>
            <p>It waits for:</p>
            <ul>
              {reasons.map((reason) => (
                <li key={reason}>{reason}</li>
              ))}
            </ul>
          </>
        )}
        <p class="faint">This page goes on by itself.</p>
      </div>
    </section>
  );
}

function Troubles({ troubles }: { troubles: Trouble[] }) {
  if (troubles.length === 0) return null;
  return (
    <section class="troubles" aria-label="What to do">
      <h2>What to do</h2>
      <ul>
        {troubles.map(({ state, what, cure, command }) => (
          <li key={what}>
            <Sign state={state} />
            <div>
              <b>{what}</b>
              <p>
                {cure} {command && <code>{command}</code>}
              </p>
            </div>
          </li>
        ))}
      </ul>
    </section>
  );
}

function Ring({ groups, nodes }: { groups: Group[]; nodes: Node[] }) {
  const shards = groups
    .filter(({ slots }) => slots > 0)
    .map((group) => ({ ...group, leaderNode: leaderOf(group) ?? null }));
  const all = shards.reduce((sum, { slots }) => sum + slots, 0);
  const least = Math.min(...shards.map(({ slots }) => slots));
  const most = Math.max(...shards.map(({ slots }) => slots));
  const percent = (slots: number) => `${((slots / all) * 100).toFixed(1)} %`;
  const range = percent(least) === percent(most) ? percent(most) : `${percent(least)} to ${percent(most)}`;
  const colour = (node: number | null) =>
    node === null ? 'var(--bad)' : styleColourOf(nodes.findIndex(({ id }) => id === node));
  return (
    <section class="ring">
      <h2>Shares of the series</h2>
      <p class="faint">
        {shards.length === 1
          ? 'One shard owns them all.'
          : `${count(shards.length)} shards own ${range} each.`}
      </p>
      <div class="bar" role="img" aria-label={`Each shard owns ${range}`}>
        {shards.map(({ group, slots, leaderNode }) => (
          <div
            key={group}
            title={`Shard ${group}: ${percent(slots)}, led by ${leaderNode === null ? 'nobody' : `node ${leaderNode}`}`}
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
                {id === null ? 'Nobody' : `Node ${id}`} leads <b>{percent(slots)}</b>
              </li>
            )
          );
        })}
      </ul>
    </section>
  );
}

/** Somebody may scrape nodes as well, with more labels: `max` counts them once. */
const OWN = '{job="quorate"}';
const CHARTS = [
  {
    title: 'Samples received',
    query: `sum by (instance) (max by (instance, protocol) (rate(quorate_received_samples_total${OWN}[1m])))`,
    unit: '/s',
  },
  {
    title: 'Samples refused',
    query: `sum by (reason) (max by (instance, reason) (rate(quorate_rejected_samples_total${OWN}[1m])))`,
    unit: '/s',
    empty: 'No sample was refused in this time.',
  },
  {
    title: 'Log sync, slowest 1 %',
    query: `histogram_quantile(0.99, sum by (instance, le) (rate(quorate_log_sync_seconds_bucket${OWN}[1m])))`,
    unit: 'seconds',
  },
  {
    title: 'Queries, slowest 1 %',
    query: `histogram_quantile(0.99, sum by (instance, le) (rate(quorate_http_request_duration_seconds_bucket{job="quorate", handler=~"query|query_range"}[1m]))) >= 0`,
    unit: 'seconds',
    empty: 'Nobody asked in this time.',
  },
] as const;

function Charts({ nodes }: { nodes: Node[] | undefined }) {
  const time = useTimeRange();
  const why =
    'Nothing is stored yet. Nodes store their metrics every own_metrics_interval, unless that is 0.';
  return (
    <section aria-label="Charts">
      <div class="panels four">
        {CHARTS.map((chart) => (
          // What concerns the cluster belongs to the tenant that nodes write to, whichever is looked at.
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

/** Counts of alerts and rules. A node that starts has none. */
export function useCounts(hasStarted: boolean) {
  const tenant = usePlace().params.get('tenant');
  return usePolled(ASK_ALERTS_MS, `counts ${hasStarted} ${tenant}`, async () => {
    if (!hasStarted) return undefined;
    const signal = AbortSignal.timeout(PATIENCE_MS);
    return (await get<Summary>('alert_summary', { limit_alerts: 0 }, { signal })).counts;
  });
}

/** All is well only if that is known of the alerts too. */
function withAlerts(verdict: Verdict, { data, error }: ReturnType<typeof useCounts>): Verdict {
  const isGood = verdict.state === 'good';
  const cluster = verdict.sentence
    .replace('All is well:', 'The cluster works:')
    .replace(' Otherwise all is well.', '');
  if (error && isGood)
    return { ...verdict, state: 'warn', sentence: `Alerts can’t be read: ${error.message}` };
  if (error || !data) return { ...verdict, sentence: cluster };
  const alarms = alarmsOf(data);
  if (alarms.length === 0) return verdict;
  return { ...verdict, state: 'bad', sentence: (isGood ? alarms : [cluster, ...alarms]).join(' ') };
}

/** `ofTenant` is shown to a login that may not read the cluster. */
export function Overview({ ofTenant }: { ofTenant: VNode }) {
  const { answer, seen } = useStatus();
  const counts = useCounts(seen !== undefined);
  const { data, error } = answer;
  if (error?.wantsLogin && error.status === 403) return ofTenant;
  if (error && (!seen || error.status !== 0)) return <Problem error={error} />;
  if (data && !data.nodes) return <Waiting starting={data} />;
  const { state, sentence, troubles } = seen
    ? withAlerts(judge(seen.status), counts)
    : { state: 'unknown' as const, sentence: '', troubles: [] };
  const here = seen?.status.node;
  return (
    <>
      {seen ? (
        <section class={`verdict ${error ? 'bad' : state}`} role="status">
          <Sign state={error ? 'bad' : state} />
          <h1>
            {error
              ? `Node ${here}, which serves this page, doesn’t answer any more. Open the page of another node.`
              : sentence}
          </h1>
          {!error && counts.data && alarmsOf(counts.data).length > 0 && (
            <a href={addressOf('alerts')}>See the alerts</a>
          )}
        </section>
      ) : (
        <Placeholder height={304}>Asking the cluster…</Placeholder>
      )}
      <Troubles troubles={troubles} />
      {seen && <NodeCards seen={seen} />}
      {/* They needn't wait for the rest. */}
      <Charts key="charts" nodes={seen?.status.nodes} />
      {seen && <Shards status={seen.status} />}
      {seen && <Ring groups={seen.status.groups} nodes={seen.status.nodes} />}
    </>
  );
}
