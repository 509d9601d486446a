// Values that are derived from the cluster's status. The node decides what is wrong, so that the web UI and
// the command line agree.

import type { State } from './components';
import type { Cluster, Problem, RaftGroup, Replica, RespondingNode } from './openapi';

export type Group = RaftGroup;

export type Status = Cluster;

/** The status of a node whose cluster has not formed yet. */
export type Starting = RespondingNode & { nodes?: undefined };

export interface Health {
  state: State;
  /** The state in a few sentences. */
  summary: string;
  problems: Problem[];
}

const STATES = { info: 'unknown', warning: 'warn', critical: 'bad' } as const;

export const stateOfProblem = ({ severity }: Problem): State => STATES[severity];

export const leaderOf = (group: Group): number | undefined => group.workingLeaderNode ?? undefined;

/** A few entries are always in flight, so a lag up to this is not shown. */
export const IN_FLIGHT_ENTRIES = 100;

/** The number of committed entries that a replica has not applied yet. */
export function lagOf(group: Group, replica: Replica): number {
  const newest = Math.max(...group.replicas.map(({ report }) => report?.committedIndex ?? 0));
  return replica.report ? Math.max(0, newest - replica.report.appliedIndex) : 0;
}

/** The largest lag of a node's replicas. */
export function lagOfNode(status: Status, node: number): number {
  const lags = status.groups.flatMap((group) =>
    group.replicas.filter((replica) => replica.node === node).map((replica) => lagOf(group, replica)),
  );
  return Math.max(0, ...lags);
}

export function healthOf({ health: { healthy, summary, problems } }: Status): Health {
  const [worst] = problems;
  return { state: healthy || !worst ? 'good' : stateOfProblem(worst), summary, problems };
}
