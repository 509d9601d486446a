// Sorts the response of `/api/v1/targets` into pools.

import type { DroppedTarget, Target, TargetList } from '../../openapi';
import { labelsText, matcher } from '../../status/search';

export type Health = Target['health'];

export type TargetsResponse = TargetList;

export type Counts = Record<Health | 'erring' | 'dropped', number>;

export interface Pool {
  name: string;
  /** The counts cover all targets of the pool, whatever the filters. */
  counts: Counts;
  targets: Target[];
  dropped: DroppedTarget[];
}

const none = (): Counts => ({ down: 0, unknown: 0, up: 0, erring: 0, dropped: 0 });

export const activeOf = ({ down, unknown, up }: Counts) => down + unknown + up;

const byName = new Intl.Collator('en', { numeric: true }).compare;
const rankOf = ({ health, lastError }: Target) =>
  health === 'down' ? 0 : lastError ? 1 : health === 'unknown' ? 2 : 3;

/** The pools and their targets, those that need attention first. */
export function poolsOf({ activeTargets, droppedTargets, droppedTargetCounts }: TargetsResponse): Pool[] {
  const pools = new Map<string, Pool>();
  const poolOf = (name: string) => {
    const pool = pools.get(name) ?? { name, counts: none(), targets: [], dropped: [] };
    pools.set(name, pool);
    return pool;
  };
  for (const [name, dropped] of Object.entries(droppedTargetCounts)) poolOf(name).counts.dropped = dropped;
  for (const target of droppedTargets) poolOf(target.scrapePool).dropped.push(target);
  for (const target of activeTargets) {
    const { counts, targets } = poolOf(target.scrapePool);
    targets.push(target);
    counts[target.health]++;
    if (target.health === 'up' && target.lastError) counts.erring++;
  }
  for (const { targets } of pools.values())
    targets.sort(
      (a, b) => rankOf(a) - rankOf(b) || byName(a.labels['instance'] ?? '', b.labels['instance'] ?? ''),
    );
  return [...pools.values()].sort(
    (a, b) => b.counts.down - a.counts.down || b.counts.erring - a.counts.erring || byName(a.name, b.name),
  );
}

export function totalOf(pools: Pool[]): Counts {
  const total = none();
  for (const { counts } of pools)
    for (const key of Object.keys(total) as (keyof Counts)[]) total[key] += counts[key];
  return total;
}

/** Keeps the targets with this health, or the dropped ones, that match the search. Pools without any are left out. */
export function filtered(pools: Pool[], health: string, search: string): Pool[] {
  if (!health && !search) return pools;
  const isFound = matcher(search, (target: Target) =>
    [target.scrapePool, target.scrapeUrl, labelsText(target.labels), target.lastError].join(' '),
  );
  const isFoundDropped = matcher(
    search,
    (target: DroppedTarget) => `${target.scrapePool} ${labelsText(target.discoveredLabels)}`,
  );
  return pools
    .map((pool) => ({
      ...pool,
      targets: pool.targets.filter((target) => (!health || target.health === health) && isFound(target)),
      dropped: !health || health === 'dropped' ? pool.dropped.filter(isFoundDropped) : [],
    }))
    .filter(
      ({ targets, dropped, counts }) =>
        targets.length + dropped.length > 0 || (health === 'dropped' && !search && counts.dropped > 0),
    );
}
