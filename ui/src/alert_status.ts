// Sentences about the state of alerts, shared by the overview and the Alerts view.

import type { Counts } from './alerts';
import { plural } from './units';

export const firingText = ({ firing }: Counts) =>
  firing > 0 ? `${plural(firing, 'alert is', 'alerts are')} firing.` : 'No alerts are firing.';

export const failingText = ({ failingRules }: Counts) =>
  `${plural(failingRules, 'rule is', 'rules are')} failing.`;

export const retryingText = ({ retrying }: Counts) =>
  `Notifications are failing for ${plural(retrying, 'alert')}.`;

/** The problems that keep the overview from reporting a healthy state, most severe first. */
export function alertProblems(counts: Counts): string[] {
  return [
    counts.critical > 0 && `${plural(counts.critical, 'critical alert is', 'critical alerts are')} firing.`,
    counts.retrying > 0 && retryingText(counts),
    counts.failingRules > 0 && failingText(counts),
  ].filter((summary) => summary !== false);
}
