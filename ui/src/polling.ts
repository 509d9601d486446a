// Hooks that poll the cluster status and the alerts.

import { useEffect, useRef, useState } from 'preact/hooks';
import type { Summary } from './alerts';
import { get } from './api';
import type { Starting, Status } from './cluster';
import { useRequest } from './query';
import { useUrlState } from './url_state';

/** How often the cluster status is polled while the tab is visible. */
const POLL_MS = 2_500;
/** Alerts are polled less often, because the node has to read all of them to count them. */
const POLL_ALERTS_MS = 15_000;
/** If a node's machine is gone, requests hang instead of failing. */
const TIMEOUT_MS = 10_000;

/** The latest status and the one before it, from which rates are computed. */
export interface StatusHistory {
  status: Status;
  atMs: number;
  before?: { status: Status; atMs: number };
}

/** Polls while the tab is visible. A request never starts before the previous one has finished. */
export function usePolled<T>(everyMs: number, key: string, fetch: (signal: AbortSignal) => Promise<T>) {
  const [tick, setTick] = useState(0);
  const response = useRequest(`${key} ${tick}`, fetch);
  useEffect(() => {
    // A successful login repeats the request anyway.
    if (response.loading || response.error?.needsLogin) return;
    const timer = setInterval(() => document.hidden || setTick((before) => before + 1), everyMs);
    return () => clearInterval(timer);
  }, [everyMs, response]);
  return response;
}

export function useStatus() {
  const response = usePolled(POLL_MS, 'status', () =>
    get<Status | Starting>('status/cluster', {}, { signal: AbortSignal.timeout(TIMEOUT_MS) }),
  );
  const seen = useRef<StatusHistory>(undefined);
  const status = response.data;
  if (status?.nodes && status !== seen.current?.status) {
    const { current } = seen;
    seen.current = {
      status,
      atMs: performance.now(),
      ...(current ? { before: { status: current.status, atMs: current.atMs } } : {}),
    };
  }
  return { response, seen: seen.current };
}

/** Polls the counts of alerts and rules. A node that is starting has none. */
export function useCounts(hasStarted: boolean) {
  const tenant = useUrlState().params.get('tenant');
  return usePolled(POLL_ALERTS_MS, `counts ${hasStarted} ${tenant}`, async () => {
    if (!hasStarted) return undefined;
    const signal = AbortSignal.timeout(TIMEOUT_MS);
    return (await get<Summary>('alert_summary', { limit_alerts: 0 }, { signal })).counts;
  });
}
