// What is wrong with alerts, in the words that the overview and the view of alerts share.

import type { Counts } from './alerts';
import { many } from './units';

export const firingText = ({ firing }: Counts) =>
  firing > 0 ? `${many(firing, 'alert fires', 'alerts fire')}.` : 'No alert fires.';

export const failingText = ({ failingRules }: Counts) => `${many(failingRules, 'rule fails', 'rules fail')}.`;

export const retryingText = ({ retrying }: Counts) => `Notifications of ${many(retrying, 'alert')} fail.`;

/** What keeps the overview from saying that all is well, the worst first. */
export function alarmsOf(counts: Counts): string[] {
  return [
    counts.critical > 0 && `${many(counts.critical, 'critical alert fires', 'critical alerts fire')}.`,
    counts.retrying > 0 && retryingText(counts),
    counts.failingRules > 0 && failingText(counts),
  ].filter((sentence) => sentence !== false);
}
