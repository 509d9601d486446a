// Notices that the node has stopped responding. Requests to a frozen node or a lost machine hang instead of failing.

import { Store } from './store';

/** After this long without any response, the node is asked whether it is alive. A slow query alone is no failure. */
const QUIET_MS = 1_500;
const PROBE_MS = 2_500;

/** While the node doesn't respond, this holds the time of its last response, by the browser's clock. */
export const silentSinceMs = new Store<number | undefined>(undefined);

let pending = 0;
let respondedMs = Date.now();
let isWatching = false;

const pause = (ms: number) => new Promise((resolve) => setTimeout(resolve, ms));

async function watch(onReturn: () => void) {
  isWatching = true;
  while (pending > 0 || silentSinceMs.get()) {
    const before = respondedMs;
    await pause(QUIET_MS);
    if (respondedMs !== before || !(pending > 0 || silentSinceMs.get())) continue;
    // The probe uses the one connection that the other requests leave free.
    const probe = fetch('./-/healthy', { signal: AbortSignal.timeout(PROBE_MS), cache: 'no-store' });
    const isAlive = await probe.then(
      ({ status }) => status < 502,
      () => false,
    );
    if (respondedMs !== before) continue;
    if (isAlive && silentSinceMs.get()) onReturn();
    silentSinceMs.set(isAlive ? undefined : before);
  }
  isWatching = false;
}

/**
 * Waits for a response, and tracks whether the node is alive. `onReturn` is called if the node responds again
 * after an outage while earlier requests still hang.
 */
export async function watched(response: Promise<Response>, onReturn: () => void): Promise<Response> {
  pending++;
  if (!isWatching) watch(onReturn);
  try {
    const arrived = await response;
    // A proxy responds with 502 or 504 when the node doesn't respond.
    if (arrived.status !== 502 && arrived.status !== 504) {
      respondedMs = Date.now();
      silentSinceMs.set(undefined);
    }
    return arrived;
  } catch (error) {
    // A `TypeError` means a network failure. An aborted request throws another type of error.
    if (error instanceof TypeError) silentSinceMs.set(respondedMs);
    throw error;
  } finally {
    pending--;
  }
}
