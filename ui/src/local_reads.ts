// Decides which requests can be served from the node's own replicas, and tracks the signals that must be read
// that way because they have no quorum.

import { Store } from './store';

export type Signal = 'metrics' | 'logs' | 'traces';

/** The routes that take a read level. None of them changes data, whatever the method of the request. */
const READS: [Signal, RegExp][] = [
  ['metrics', /^\.\/api\/v1\/(query|query_range|query_exemplars|series|labels|label\/.+\/values|metadata)$/],
  ['metrics', /^\.\/api\/v1\/analysis\/(diagnose|explain)$/],
  ['logs', /^\.\/loki\/api\/v1\/(query|query_range|series|labels|label\/.+\/values|follow|patterns)$/],
  ['traces', /^\.\/tempo\/api\/(search|metrics\/query|metrics\/query_range)$/],
  ['traces', /^\.\/jaeger\/api\/v3\/(services|operations|traces\/.+)$/],
];

/**
 * Returns the signal that a request reads. Returns undefined if the route takes no read level, or if the
 * request already specifies a level.
 */
export function signalReadBy(url: string, form: URLSearchParams | undefined): Signal | undefined {
  const [path = '', search] = url.split('?');
  if (form?.has('read') || new URLSearchParams(search).has('read')) return undefined;
  return READS.find(([, route]) => route.test(path))?.[0];
}

export const withLocalRead = (url: string) => `${url}${url.includes('?') ? '&' : '?'}read=local`;

/**
 * The signals that the node has failed to read at its default level. `freshness.ts` detects when such reads
 * succeed again.
 */
export const withoutQuorum = new Store<Signal[]>([]);

export function noteLostQuorum(signal: Signal) {
  const known = withoutQuorum.get();
  if (!known.includes(signal)) withoutQuorum.set([...known, signal]);
}

export function noteQuorum(signal: Signal) {
  const known = withoutQuorum.get();
  if (known.includes(signal)) withoutQuorum.set(known.filter((other) => other !== signal));
}

/**
 * Returns whether a signal is read from the node's own replicas. If metrics are read that way, logs and
 * traces are too. The reason is that a node without a quorum refuses a read of metrics at once, but a read of
 * logs or traces only after several seconds.
 */
export function isReadLocally(signal: Signal): boolean {
  return withoutQuorum.get().some((lost) => lost === signal || lost === 'metrics');
}
