// The counts of the tenant's alerts. One poll serves the navigation bar, the tab's title, the overview and
// the Alerts view.

import { createContext } from 'preact';
import { get } from './api';
import type { State } from './components';
import type { AlertCounts as Counts } from './openapi';
import { usePolled } from './polling';
import type { Loaded } from './query';
import { count, plural } from './units';

export type { Counts };

const POLL_MS = 10_000;

export const AlertCounts = createContext<Loaded<Counts>>({ loading: true });

/** Polls the counts of alerts. Polling continues in a hidden tab, because the tab's title shows the count. */
export const useCountsPolling = (isReady: boolean) =>
  usePolled(
    POLL_MS,
    isReady ? 'counts' : undefined,
    (signal) => get<Counts>('alert_counts', {}, { signal }),
    {
      whileHidden: true,
    },
  );

/**
 * Returns the state of the alerts as a whole. Acknowledged alerts still count as problems. If only suppressed
 * alerts fire, the state is neither good nor bad.
 */
export function firingState({ firing, suppressed, unhandledCritical, stoppage }: Counts): State {
  if (unhandledCritical > 0) return 'bad';
  if (firing > suppressed || stoppage) return 'warn';
  return firing > 0 ? 'unknown' : 'good';
}

export function firingText({
  firing,
  critical,
  unhandled,
  acknowledged,
  suppressed,
  stoppage,
}: Counts): string {
  if (firing === 0) return stoppage ? 'It is unknown whether alerts should fire.' : 'No alerts are firing.';
  const all = `${plural(firing, `${critical === firing ? 'critical ' : ''}alert`)} ${firing === 1 ? 'is' : 'are'} firing`;
  if (unhandled > 0)
    return critical > 0 && critical < firing ? `${all}, ${count(critical)} critical.` : `${all}.`;
  const how = [acknowledged > 0 && 'acknowledged', suppressed > 0 && 'muted'].filter(Boolean).join(' or ');
  return `${all}, ${firing === 1 ? 'and is' : 'all'} ${how}.`;
}

/**
 * Returns the number of firing alerts for the navigation bar and the tab's title. Muted alerts are not
 * counted. A `?` means that the count is unknown, or that alerting has stopped.
 */
export function badgeText({ data, error }: Loaded<Counts>): string {
  if (error) return '?';
  const firing = data ? data.firing - data.suppressed : 0;
  return `${firing > 999 ? '999+' : firing || ''}${data?.stoppage ? '?' : ''}`;
}

export const failingReceiversOf = ({ failingReceivers }: Counts) =>
  new Set(failingReceivers.map(({ receiver }) => receiver)).size;
