// Nodes as cards, by zone.

import { IN_FLIGHT_ENTRIES, lagOfNode, leaderOf, type Status, stateOfProblem } from '../../cluster';
import { Meter, type State, StatusIcon } from '../../components';
import type { Node } from '../../openapi';
import type { StatusHistory } from '../../polling';
import { count, formatValue, plural } from '../../units';

/** The CPU cores that a node has used since the previous status. */
function cores(seen: StatusHistory, node: Node): number | undefined {
  const before = seen.before?.status.nodes.find(({ id }) => id === node.id)?.report;
  if (!before || !node.report || !seen.before) return undefined;
  const used = node.report.cpuSeconds - before.cpuSeconds;
  // If the CPU time hasn't grown, the node has restarted or the status is cached, so the usage is unknown.
  return used <= 0 ? undefined : used / ((seen.atMs - seen.before.atMs) / 1e3);
}

/** A node's label for each kind of problem. */
const WORDS: Record<string, string> = {
  link_down: 'broken link',
  link_slow: 'slow link',
  node_not_ready: 'not ready',
  disk_full: 'disk full',
  disk_low: 'disk low',
  memory_full: 'over memory budget',
  sources_failing: 'sources failing',
  clock_skew: 'clock skew',
  replica_behind: 'behind',
  replica_damaged: 'damaged replica',
};

/** The state of a node, and its label. */
function nodeState(node: Node, { health }: Status): { state: State; word: string } {
  if (!node.up) return { state: 'bad', word: 'unreachable' };
  const worst = health.problems.find(({ nodes }) => nodes.includes(node.id));
  if (worst) return { state: stateOfProblem(worst), word: WORDS[worst.kind] ?? 'unknown' };
  return node.report ? { state: 'good', word: 'healthy' } : { state: 'unknown', word: 'no report' };
}

function Share({ name, share, state, text }: { name: string; share: number; state: State; text: string }) {
  return (
    <div class="share">
      <dt>{name}</dt>
      <dd>
        {text}
        <Meter share={share} state={state} label={`${name}: ${Math.round(share * 100)} % used`} />
      </dd>
    </div>
  );
}

/** The node rejects writes once `used` reaches `max`. */
const usageState = (used: number, max: number): State =>
  used >= max ? 'bad' : used > 0.9 * max ? 'warn' : 'good';

function Figures({ seen, node }: { seen: StatusHistory; node: Node }) {
  const { status } = seen;
  const report = node.report;
  if (!report && node.up)
    return (
      <p class="faint" title={node.silent}>
        It is running, but node {status.node} gets no report from it.
      </p>
    );
  if (!report) return <p class="faint">{node.silent}</p>;
  const leads = status.groups.filter((group) => group.group !== 0 && leaderOf(group) === node.id).length;
  const used = cores(seen, node);
  const lag = lagOfNode(status, node.id);
  return (
    <dl>
      <div>
        <dt>Leader of</dt>
        <dd>{plural(leads, 'shard')}</dd>
      </div>
      <div>
        <dt>CPU</dt>
        <dd>{used === undefined ? '…' : `${used < 0.1 ? used.toFixed(2) : used.toFixed(1)} cores`}</dd>
      </div>
      <div>
        <dt>Lag</dt>
        <dd>{lag <= IN_FLIGHT_ENTRIES ? 'none' : `${count(lag)} entries`}</dd>
      </div>
      <Share
        name="Memory"
        share={report.residentBytes / report.memoryBudgetBytes}
        state={usageState(report.residentBytes, report.memoryBudgetBytes)}
        text={`${formatValue(report.residentBytes, 'bytes')} of ${formatValue(report.memoryBudgetBytes, 'bytes')}`}
      />
      <Share
        name="Disk"
        share={report.diskBytes > 0 ? 1 - report.freeDiskBytes / report.diskBytes : 0}
        state={usageState(report.diskReserveBytes, report.freeDiskBytes)}
        text={`${formatValue(report.freeDiskBytes, 'bytes')} free`}
      />
    </dl>
  );
}

/** Whether the browser reaches this node directly. Behind a proxy or a tunnel, links to other nodes would not work. */
function isDirect({ node, nodes }: Status): boolean {
  const own = nodes.find(({ id }) => id === node)?.http;
  return own === location.host.replace(/^localhost:/, '127.0.0.1:');
}

function Card({ seen, node }: { seen: StatusHistory; node: Node }) {
  const { state, word } = nodeState(node, seen.status);
  const isHere = node.id === seen.status.node;
  return (
    <li class={`card ${state}`}>
      <header>
        <StatusIcon state={state} />
        <h3>Node {node.id}</h3>
        <span class="word">{word}</span>
      </header>
      <p class="address">
        {isHere || !isDirect(seen.status) ? (
          node.http + (isHere ? ' · this node' : '')
        ) : (
          <a href={`${location.protocol}//${node.http}/`}>{node.http}</a>
        )}
      </p>
      <Figures seen={seen} node={node} />
    </li>
  );
}

export function NodeCards({ seen }: { seen: StatusHistory }) {
  const { nodes } = seen.status;
  const zones = [...new Set(nodes.map(({ zone }) => zone))].sort();
  return (
    <section class="nodes" aria-label="Nodes">
      {zones.map((zone) => (
        <div key={zone} class="zone">
          {(zones.length > 1 || zone) && <h2>{zone ? `Zone ${zone}` : 'No zone'}</h2>}
          <ul class="cards">
            {nodes
              .filter((node) => node.zone === zone)
              .map((node) => (
                <Card key={node.id} seen={seen} node={node} />
              ))}
          </ul>
        </div>
      ))}
      {nodes.length > 12 && <p class="faint">{count(nodes.length)} nodes</p>}
    </section>
  );
}
