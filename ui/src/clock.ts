// The node's clock. Samples, alerts and silences carry its time, so the browser's own clock must not define "now".

import { Store } from './store';

/** How far the node's clock is ahead of the browser's. */
export const clockOffsetMs = new Store(0);

/** The current time on the node. Use it instead of `Date.now()`. */
export const nodeNow = () => Date.now() + clockOffsetMs.get();

/**
 * Returns the smallest clock offset that is consistent with the node having read `nodeMs` between the start
 * and the end of the request. A slow response is therefore never mistaken for a wrong clock.
 */
export const offsetOf = (nodeMs: number, sentMs: number, receivedMs: number) =>
  nodeMs - Math.min(Math.max(nodeMs, sentMs), receivedMs);
