// The cluster status as the API returns it, and the health summary that is derived from it.

import type { State } from './components';
import { count, formatValue, plural } from './units';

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
  leaderNode: number | null;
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
  reachable: boolean;
  version: string;
  report?: NodeReport;
  silent?: string;
}

export interface Backups {
  /** Why the last attempt has failed. */
  error: string | null;
  warnings: string[];
  /** The backup that the cluster was restored from, until it is resumed. */
  quietSince: string | null;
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
  backups?: Backups;
  nodes: Node[];
  groups: Group[];
}

/** The status of a node whose cluster has not formed yet. */
export type Starting = Pick<Status, 'node' | 'version' | 'waitsFor'> & { nodes?: undefined };

export interface Issue {
  state: State;
  what: string;
  /** What the operator should do. */
  advice: string;
  /** A command that fixes the problem. */
  command?: string;
}

export interface Health {
  state: State;
  /** The state in one or two sentences. */
  summary: string;
  issues: Issue[];
}

/** A replica that lags by more log entries than this causes a warning. */
const WARN_LAG_ENTRIES = 5_000;

/** The node that reports itself as leader of a group and has a quorum. */
export function leaderOf(group: Group): number | undefined {
  return group.replicas.find(({ report }) => report?.state === 'leader' && report.hasQuorum)?.node;
}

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

const isOld = (node: Node) => !!node.silent && /older version/.test(node.silent);

/** A node of an older version is up although it sends no report. */
export const isUp = (node: Node) => !!node.report || isOld(node);

function names(list: (number | string)[]): string {
  const last = list.at(-1);
  return list.length < 2 ? String(last ?? '') : `${list.slice(0, -1).join(', ')} and ${last}`;
}

export function hostOf(url: string): string {
  return url.replace(/:\d+$/, '');
}

/** A node that listens on loopback was usually started by `quorate dev`. */
const restartOf = ({ id, http }: Node) =>
  http.startsWith('127.')
    ? { when: 'If it belongs to a development cluster:', command: `quorate dev restart ${id}` }
    : { when: 'For example:', command: 'systemctl restart quorate' };

function unreachableNodes(status: Status, lacksLeader: boolean): Issue[] {
  return status.nodes
    .filter((node) => !isUp(node))
    .map((node) => ({
      state: lacksLeader ? 'bad' : 'warn',
      what: `Node ${node.id} (${hostOf(node.http)}) is unreachable.`,
      advice: `If it is running, check its log and the network. Otherwise start it again; it catches up automatically. ${restartOf(node).when}`,
      command: restartOf(node).command,
    }));
}

function issuesOf(node: Node, status: Status): Issue[] {
  const { report } = node;
  if (!report) return [];
  const found: Issue[] = [];
  const note = (state: State, what: string, advice: string, command?: string) =>
    found.push({ state, what: `Node ${node.id} ${what}`, advice, ...(command ? { command } : {}) });
  for (const reason of report.waitsFor) {
    note('warn', `isn’t ready: ${reason}.`, 'It becomes ready automatically once the cause is resolved.');
  }
  if (report.diskBytes > 0 && report.freeDiskBytes < report.diskReserveBytes) {
    const free = `${formatValue(report.freeDiskBytes, 'bytes')} free, ${formatValue(report.diskReserveBytes, 'bytes')} required`;
    note(
      'bad',
      `rejects writes: its disk is full (${free}).`,
      'Free up disk space, or shorten the retention.',
      'quorate cluster limits set retention=7d',
    );
  } else if (report.diskBytes > 0 && report.freeDiskBytes < 2 * report.diskReserveBytes) {
    note(
      'warn',
      `has only ${formatValue(report.freeDiskBytes, 'bytes')} of disk left.`,
      'Free up disk space. Below disk_reserve_bytes, the node rejects writes.',
    );
  }
  if (report.residentBytes > report.memoryBudgetBytes) {
    note(
      'bad',
      'rejects writes: it has exceeded its memory budget.',
      'Find the metrics with the most series under Cardinality, or raise memory.budget_bytes.',
    );
  }
  if (Math.abs(report.clockSkewMs) > 1_000) {
    note(
      'warn',
      `has a clock skew of ${formatValue(report.clockSkewMs / 1e3, 'seconds')}.`,
      'Synchronise its clock, for example with chrony:',
      'chronyc makestep',
    );
  }
  const lag = lagOfNode(status, node.id);
  if (lag > WARN_LAG_ENTRIES) {
    note(
      'warn',
      `is ${count(lag)} log entries behind.`,
      'It catches up automatically. If the lag persists, its disk or network is too slow.',
    );
  }
  return found;
}

function upgrade(status: Status): Issue[] {
  const versions = [...new Set(status.nodes.map((node) => node.version).filter(Boolean))];
  if (versions.length > 1) {
    const what = `The nodes run different versions: ${names(versions.sort())}.`;
    return [
      { state: 'warn', what, advice: 'This is expected during an upgrade. Upgrade the remaining nodes.' },
    ];
  }
  if (status.formatLevel >= status.highestFormatLevel) return [];
  const what = 'The last upgrade isn’t finalized yet, so you can still roll back.';
  return [
    {
      state: 'unknown',
      what,
      advice: 'It is finalized automatically after a day. To finalize it now:',
      command: 'quorate cluster finalize',
    },
  ];
}

function backupIssues({ backups }: Status): Issue[] {
  if (!backups) return [];
  if (backups.quietSince) {
    return [
      {
        state: 'warn',
        what: `The cluster was restored from backup ${backups.quietSince}, and is quiet.`,
        advice:
          'It doesn’t scrape, evaluate rules, notify or make backups. Resume it only if the former cluster is off, or both will:',
        command: 'quorate cluster resume',
      },
    ];
  }
  const issue = (what: string, why: string): Issue => ({
    state: 'warn',
    what,
    advice: `The reason: ${why}.`,
    command: 'quorate backup status',
  });
  if (backups.error) return [issue('The last backup has failed.', backups.error)];
  return backups.warnings.map((warning) => issue('The last backup has a warning.', warning));
}

export function nodesUpText({ nodes }: Status): string {
  const there = nodes.filter(isUp).length;
  return `${there} of ${plural(nodes.length, 'node')} ${there === 1 ? 'is' : 'are'} up`;
}

/** Summarises the health of a cluster that has formed. */
export function healthOf(status: Status): Health {
  const shards = status.groups.filter(({ group }) => group !== 0);
  const cut = shards.filter((group) => leaderOf(group) === undefined);
  const all = status.nodes.length;
  const silent = status.nodes.filter((node) => !isUp(node)).map((node) => node.id);
  const issues = [
    ...unreachableNodes(status, cut.length > 0),
    ...status.nodes.flatMap((node) => issuesOf(node, status)),
    ...backupIssues(status),
    ...upgrade(status),
  ];
  const answering = nodesUpText(status);
  if (cut.length > 0) {
    const summary =
      cut.length === shards.length
        ? `No shard has a leader: only ${answering}. Writes are blocked, and charts show this node’s local data.`
        : `${cut.length} of ${plural(shards.length, 'shard')} ${cut.length === 1 ? 'has' : 'have'} no leader: ${answering}. Some writes are blocked.`;
    return { state: 'bad', summary, issues };
  }
  const led =
    shards.length === 1 ? 'the shard has a leader' : `all ${count(shards.length)} shards have a leader`;
  if (silent.length > 0) {
    const who =
      silent.length === 1 ? `Node ${silent[0]} is unreachable` : `Nodes ${names(silent)} are unreachable`;
    return { state: 'warn', summary: `${who}. The cluster is still available: ${led}.`, issues };
  }
  const [worst] = [...issues].sort((a, b) => Number(b.state === 'bad') - Number(a.state === 'bad'));
  if (worst && worst.state !== 'unknown') {
    return { state: worst.state, summary: worst.what, issues };
  }
  const nodes = all === 1 ? 'the node is up' : answering;
  return { state: 'good', summary: `The cluster is healthy: ${led}, and ${nodes}.`, issues };
}
