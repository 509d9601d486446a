// The cluster status as the API returns it. The node decides what is wrong, so that the command line says the same.

import type { State } from './components';
import { plural } from './units';

export interface ReplicaReport {
  state: string;
  hasQuorum: boolean;
  term: number;
  leaderNode: number | null;
  lastLogIndex: number;
  committedIndex: number;
  appliedIndex: number;
  flushedIndex: number;
  series: number;
}

export interface Replica {
  replica: number;
  node: number;
  voter: boolean;
  report?: ReplicaReport;
}

export interface Group {
  /** 0 is the meta group, the others are shards. */
  group: number;
  /** The node that leads the group with a quorum, according to any replica. */
  workingLeaderNode: number | null;
  slots: number;
  replicas: Replica[];
}

export interface NodeReport {
  waitsFor: string[];
  cpuSeconds: number;
  residentBytes: number;
  memoryBudgetBytes: number;
  freeDiskBytes: number;
  diskBytes: number;
  diskReserveBytes: number;
  clockSkewMs: number;
}

export interface Node {
  id: number;
  http: string;
  grpc: string;
  zone: string;
  weight: number;
  /** Whether it is running, also if the node that responded can’t connect to it. */
  up: boolean;
  version: string;
  report?: NodeReport;
  silent?: string;
}

export interface Problem {
  kind: string;
  severity: 'info' | 'warning' | 'critical';
  nodes: number[];
  summary: string;
  sinceMs: number | null;
  detail: string;
  /** What the operator should do. It introduces `command`, unless that is empty. */
  advice: string;
  command: string;
}

export interface ImpairedLink {
  from: number;
  to: number;
  state: 'down' | 'slow';
}

interface ClusterHealth {
  healthy: boolean;
  summary: string;
  /** The most severe first. */
  problems: Problem[];
  links: ImpairedLink[];
}

export interface Status {
  /** The node that answered. */
  node: number;
  version: string;
  waitsFor: string[];
  clusterId: string;
  formatLevel: number;
  highestFormatLevel: number;
  /** Whether a replica is moving, or a node is in maintenance or not active. */
  isChanging?: boolean;
  health: ClusterHealth;
  nodes: Node[];
  groups: Group[];
}

/** The status of a node whose cluster has not formed yet. */
export type Starting = Pick<Status, 'node' | 'version' | 'waitsFor'> & { nodes?: undefined };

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

export function nodesUpText({ nodes }: Status): string {
  const there = nodes.filter(({ up }) => up).length;
  return `${there} of ${plural(nodes.length, 'node')} ${there === 1 ? 'is' : 'are'} up`;
}

export function healthOf({ health: { healthy, summary, problems } }: Status): Health {
  const [worst] = problems;
  return { state: healthy || !worst ? 'good' : stateOfProblem(worst), summary, problems };
}
