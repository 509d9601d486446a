// Watches how old the node's own copy of the data may be, and whether reads have a quorum.

import { useEffect, useRef } from 'preact/hooks';
import { ApiError, repeatRequests, requestAsIs } from './api';
import { nodeNow } from './clock';
import { noteLostQuorum, noteQuorum, type Signal, withLocalRead, withoutQuorum } from './local_reads';
import { usePolled } from './polling';
import { useStore } from './store';

const POLL_MS = 5_000;
/**
 * The age from which the node's copy counts as stale. A healthy follower hears from its leader more often
 * than this.
 */
const STALE_MS = 5_000;

/** For each signal, a cheap read that involves all of its Raft groups. */
const PROBES: Record<Signal, string> = {
  metrics: './api/v1/metadata?metric=up&limit=1',
  logs: './loki/api/v1/labels?since=1m',
  traces: './jaeger/api/v3/services',
};

interface ReadReport {
  shards?: { staleness_ms?: number }[];
}

/**
 * Returns the age of the node's most outdated shard. Returns undefined if a shard has had no leader since the
 * node started, or if the read report is too long for its header.
 */
async function localAgeMs(signal: AbortSignal): Promise<number | undefined> {
  const response = await requestAsIs(withLocalRead(PROBES.metrics), { signal });
  await response.arrayBuffer();
  const { shards }: ReadReport = JSON.parse(response.headers.get('Quorate-Read-Report') ?? '{}');
  if (!shards) return undefined;
  const oldestMs = Math.max(0, ...shards.map((shard) => shard.staleness_ms ?? Infinity));
  return Number.isFinite(oldestMs) ? oldestMs : undefined;
}

async function checkQuorum(probed: Signal, signal: AbortSignal) {
  try {
    const response = await requestAsIs(PROBES[probed], { signal });
    await response.arrayBuffer();
    noteQuorum(probed);
  } catch (error) {
    if (!(error instanceof ApiError && error.lacksQuorum)) throw error;
    noteLostQuorum(probed);
  }
}

export interface LocalCopy {
  /** Whether every read uses the copy. Otherwise the copy merely lags, and only charts use it. */
  lacksQuorum: boolean;
  /** The node's time up to which the copy is complete. It is absent if the node can't tell. */
  completeUntilMs: number | undefined;
}

/**
 * Describes the node's copy of the data while the views may lack recent data, and otherwise returns
 * undefined. The views are reloaded when the data is current again.
 */
export function useLocalCopy(isReady: boolean): LocalCopy | undefined {
  const lost = useStore(withoutQuorum);
  const { data: age } = usePolled(POLL_MS, isReady ? 'age' : undefined, async (signal) => {
    const ms = await localAgeMs(signal);
    return ms === undefined ? null : { ms, completeUntilMs: nodeNow() - ms };
  });
  const isStale = !!age && age.ms >= STALE_MS;
  const isInDoubt = isStale || age === null;
  // While the metrics lack a quorum, all signals are read locally, and the slow probes would change nothing.
  const signals: Signal[] = lost.includes('metrics') ? ['metrics'] : [...lost];
  if (isInDoubt && !signals.includes('metrics')) signals.push('metrics');
  usePolled(POLL_MS, signals.join() || undefined, (signal) =>
    Promise.all(signals.map((one) => checkQuorum(one, signal))),
  );

  const lacksQuorum = lost.length > 0;
  const isAffected = lacksQuorum || isStale;
  const wasAffected = useRef(false);
  useEffect(() => {
    if (wasAffected.current && !isAffected) repeatRequests();
    wasAffected.current = isAffected;
  }, [isAffected]);
  if (!isAffected) return undefined;
  // The age describes only the shards of metrics. It is irrelevant if those shards are fresh and the lost
  // quorum affects only logs or traces.
  const isAgeRelevant = isStale || lost.includes('metrics');
  return { lacksQuorum, completeUntilMs: isAgeRelevant ? age?.completeUntilMs : undefined };
}
