// Sorts and filters the response of `/api/v1/rules`.

import type { Rule, RuleGroup } from '../../openapi';
import { labelsText, matcher } from '../../status/search';

/** A group may have several rules of one name. `nth` counts those before this one. */
export interface ListedRule extends Rule {
  nth: number;
}

export interface Group extends RuleGroup {
  rules: ListedRule[];
  /** The counts cover all rules of the group, whatever the filters. */
  counts: { rules: number; err: number; firing: number; pending: number };
  /** The number of evaluations that have been missed since the last one that ran. */
  missed: number;
  /** Whether an evaluation takes longer than the interval, so that the next one is skipped. */
  isSlow: boolean;
}

/** An evaluation may be this late, plus its own duration, before it counts as missed. */
const GRACE_S = 30;

function missedOf({ lastEvaluation, interval, evaluationTime }: RuleGroup, nowMs: number): number {
  const lastMs = Date.parse(lastEvaluation);
  if (!(lastMs > 0 && interval > 0)) return 0;
  return Math.max(0, Math.floor(((nowMs - lastMs) / 1e3 - evaluationTime - GRACE_S) / interval));
}

export const isBehind = ({ missed, isSlow }: Group) => missed > 0 || isSlow;

const byName = new Intl.Collator('en', { numeric: true }).compare;

/** Failing groups and rules come first. The other rules keep the order in which they are evaluated. */
export function groupsOf(groups: RuleGroup[], nowMs: number): Group[] {
  const listed = groups.map((group): Group => {
    const seen = new Map<string, number>();
    const counts = { rules: group.rules.length, err: 0, firing: 0, pending: 0 };
    const rules = group.rules.map((rule) => {
      const nth = seen.get(rule.name) ?? 0;
      seen.set(rule.name, nth + 1);
      counts.err += Number(rule.health === 'err');
      counts.firing += rule.totals?.firing ?? 0;
      counts.pending += rule.totals?.pending ?? 0;
      return { ...rule, nth };
    });
    rules.sort((a, b) => Number(b.health === 'err') - Number(a.health === 'err'));
    return {
      ...group,
      rules,
      counts,
      missed: missedOf(group, nowMs),
      isSlow: group.evaluationTime > group.interval,
    };
  });
  return listed.sort(
    (a, b) =>
      b.counts.err - a.counts.err ||
      Number(isBehind(b)) - Number(isBehind(a)) ||
      byName(a.file, b.file) ||
      byName(a.name, b.name),
  );
}

/** Keeps the rules with this health that match the search. Groups without any are left out. */
export function filtered(groups: Group[], health: string, search: string): Group[] {
  if (!health && !search) return groups;
  return groups.flatMap((group) => {
    const isFound = matcher(search, (rule: Rule) =>
      [
        group.file,
        group.name,
        group.language,
        rule.name,
        rule.query,
        labelsText(rule.labels),
        rule.lastError,
      ].join(' '),
    );
    const rules = group.rules.filter((rule) => (!health || rule.health === health) && isFound(rule));
    return rules.length > 0 ? [{ ...group, rules }] : [];
  });
}
