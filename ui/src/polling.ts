// Polling, and the hook that polls the cluster status.

import { useEffect, useRef, useState } from 'preact/hooks';
import { get } from './api';
import type { Starting, Status } from './cluster';
import { useRequest } from './query';

/** How often the cluster status is polled while the tab is visible. */
const POLL_MS = 2_500;
/** The longest wait before a failed poll is repeated. */
const RETRY_MS = 5_000;
/** The timeout of a poll. If a node's machine is gone, requests hang instead of failing. */
const TIMEOUT_MS = 10_000;

/** The latest status and the one before it, from which rates are computed. */
export interface StatusHistory {
  status: Status;
  atMs: number;
  before?: { status: Status; atMs: number };
}

/**
 * Polls while the tab is visible. A request never starts before the previous one has finished or timed out. An
 * undefined key polls nothing.
 */
export function usePolled<T>(
  everyMs: number,
  key: string | undefined,
  fetch: (signal: AbortSignal) => Promise<T>,
  { whileHidden = false } = {},
) {
  const [tick, setTick] = useState(0);
  const response = useRequest(key && `${key} ${tick}`, (signal) => {
    const either = new AbortController();
    signal.addEventListener('abort', () => either.abort());
    const timer = setTimeout(() => either.abort(new Error('this node doesn’t respond')), TIMEOUT_MS);
    return fetch(either.signal).finally(() => clearTimeout(timer));
  });
  useEffect(() => {
    // Don't poll while a request is running or a login is needed. A successful login repeats the request
    // anyway.
    if (response.loading || response.error?.needsLogin) return;
    const poll = () => (document.hidden && !whileHidden) || setTick((before) => before + 1);
    const timer = setInterval(poll, response.error ? Math.min(everyMs, RETRY_MS) : everyMs);
    // A tab that becomes visible polls at once, so that the user doesn't see a state that is hours old.
    document.addEventListener('visibilitychange', poll);
    return () => {
      clearInterval(timer);
      document.removeEventListener('visibilitychange', poll);
    };
  }, [everyMs, response]);
  return response;
}

export function useStatus(isWanted = true) {
  const response = usePolled(POLL_MS, isWanted ? 'status' : undefined, (signal) =>
    get<Status | Starting>('status/cluster', {}, { signal }),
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
