// How the cluster stands, in words.

import type { State } from './parts';
import { count, many, show } from './units';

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

export interface Status {
  /** The node that answered. */
  node: number;
  version: string;
  waitsFor: string[];
  clusterId: string;
  formatLevel: number;
  highestFormatLevel: number;
  nodes: Node[];
  groups: Group[];
}

/** What the API says while the cluster forms. */
export type Starting = Pick<Status, 'node' | 'version' | 'waitsFor'> & { nodes?: undefined };

export interface Trouble {
  state: State;
  what: string;
  /** What to do about it. */
  cure: string;
  /** A command that does it. */
  command?: string;
}

export interface Verdict {
  state: State;
  /** All in one sentence. */
  sentence: string;
  troubles: Trouble[];
}

/** More entries behind than this is a lag that people should know of. */
const LAG_ENTRIES = 5_000;

/** The node that leads a group, by its own word, while a majority follows it. */
export function leaderOf(group: Group): number | undefined {
  return group.replicas.find(({ report }) => report?.state === 'leader' && report.hasQuorum)?.node;
}

/** A few entries are always on their way. */
export const FEW_ENTRIES = 100;

/** How many entries a replica has to catch up with. */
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

/** Whether a node is there, be it that it doesn't tell how it stands. */
export const answers = (node: Node) => !!node.report || isOld(node);

function names(list: (number | string)[]): string {
  const last = list.at(-1);
  return list.length < 2 ? String(last ?? '') : `${list.slice(0, -1).join(', ')} and ${last}`;
}

export function hostOf(address: string): string {
  return address.replace(/:\d+$/, '');
}

/** Nodes that listen on loopback alone are those of `quorate dev`, as a rule. */
const restartOf = ({ id, http }: Node) =>
  http.startsWith('127.') ? `quorate dev restart ${id}` : 'systemctl restart quorate';

function silentNodes(status: Status, isCut: boolean): Trouble[] {
  return status.nodes
    .filter((node) => !answers(node))
    .map((node) => ({
      state: isCut ? 'bad' : 'warn',
      what: `Node ${node.id} (${hostOf(node.http)}) doesn’t answer: ${node.silent ?? 'it is silent'}.`,
      cure: 'If it runs, look at its log and at the network. If not, start it again, and it catches up by itself. For example:',
      command: restartOf(node),
    }));
}

function troublesOf(node: Node, status: Status): Trouble[] {
  const { report } = node;
  if (!report) return [];
  const found: Trouble[] = [];
  const note = (state: State, what: string, cure: string, command?: string) =>
    found.push({ state, what: `Node ${node.id} ${what}`, cure, ...(command ? { command } : {}) });
  for (const reason of report.waitsFor) {
    note(
      'warn',
      `isn’t ready: ${reason}.`,
      'It goes on by itself once that is there. Until then, ask other nodes.',
    );
  }
  if (report.diskBytes > 0 && report.freeDiskBytes < report.diskReserveBytes) {
    const free = `${show(report.freeDiskBytes, 'bytes')} free, ${show(report.diskReserveBytes, 'bytes')} wanted`;
    note(
      'bad',
      `takes no writes: its disk is full (${free}).`,
      'Free some space there, or shorten the retention.',
      'quorate cluster limits set retention=7d',
    );
  } else if (report.diskBytes > 0 && report.freeDiskBytes < 2 * report.diskReserveBytes) {
    note(
      'warn',
      `has only ${show(report.freeDiskBytes, 'bytes')} of disk left.`,
      'Below disk_reserve_bytes it takes no more writes. Make room before.',
    );
  }
  if (report.residentBytes > report.memoryBudgetBytes) {
    note(
      'bad',
      'refuses writes: its memory is used up.',
      'See under Cardinality what has the most series, or raise memory.budget_bytes.',
    );
  }
  if (Math.abs(report.clockSkewMs) > 1_000) {
    note(
      'warn',
      `has a clock that is ${show(report.clockSkewMs / 1e3, 'seconds')} off.`,
      'Let its machine keep time, with chrony for example.',
      'chronyc makestep',
    );
  }
  const lag = lagOfNode(status, node.id);
  if (lag > LAG_ENTRIES) {
    note(
      'warn',
      `is ${count(lag)} entries behind.`,
      'It catches up by itself. If this stays, its disk or its network is too slow.',
    );
  }
  return found;
}

function upgrade(status: Status): Trouble[] {
  const versions = [...new Set(status.nodes.map((node) => node.version).filter(Boolean))];
  if (versions.length > 1) {
    const what = `The nodes run different versions: ${names(versions.sort())}.`;
    return [
      { state: 'warn', what, cure: 'This is right during an upgrade. Then give all of them the newest.' },
    ];
  }
  if (status.formatLevel >= status.highestFormatLevel) return [];
  const what = 'The last upgrade isn’t final yet: you can still go back.';
  return [
    {
      state: 'unknown',
      what,
      cure: 'It becomes final by itself after a day, or now:',
      command: 'quorate cluster finalize',
    },
  ];
}

export function answeringText({ nodes }: Status): string {
  const there = nodes.filter(answers).length;
  return `${there} of ${many(nodes.length, 'node')} ${there === 1 ? 'answers' : 'answer'}`;
}

/** Of a node that belongs to a cluster. */
export function judge(status: Status): Verdict {
  const shards = status.groups.filter(({ group }) => group !== 0);
  const cut = shards.filter((group) => leaderOf(group) === undefined);
  const all = status.nodes.length;
  const silent = status.nodes.filter((node) => !answers(node)).map((node) => node.id);
  const troubles = [
    ...silentNodes(status, cut.length > 0),
    ...status.nodes.flatMap((node) => troublesOf(node, status)),
    ...upgrade(status),
  ];
  const answering = answeringText(status);
  if (cut.length > 0) {
    const sentence =
      cut.length === shards.length
        ? `No shard has a leader: only ${answering}. Writes wait, and charts show what this node has.`
        : `${cut.length} of ${many(shards.length, 'shard')} ${cut.length === 1 ? 'has' : 'have'} no leader: ${answering}. Some writes wait.`;
    return { state: 'bad', sentence, troubles };
  }
  const led =
    shards.length === 1 ? 'the shard has a leader' : `all ${count(shards.length)} shards have a leader`;
  if (silent.length > 0) {
    const who =
      silent.length === 1 ? `Node ${silent[0]} doesn’t answer` : `Nodes ${names(silent)} don’t answer`;
    return { state: 'warn', sentence: `${who}. Nothing is lost: ${led}.`, troubles };
  }
  const [worst] = [...troubles].sort((a, b) => Number(b.state === 'bad') - Number(a.state === 'bad'));
  if (worst && worst.state !== 'unknown') {
    return { state: worst.state, sentence: `${worst.what} Otherwise all is well.`, troubles };
  }
  const nodes = all === 1 ? 'the node answers' : answering;
  return { state: 'good', sentence: `All is well: ${led}, and ${nodes}.`, troubles };
}
