// Nodes as cards, by zone.

import { answers, FEW_ENTRIES, lagOfNode, leaderOf, type Node, type Status } from '../cluster';
import { Meter, Sign, type State } from '../parts';
import { count, many, show } from '../units';
import type { Seen } from './overview';

/** Cores that a node has used since the status before. */
function cores(seen: Seen, node: Node): number | undefined {
  const before = seen.before?.status.nodes.find(({ id }) => id === node.id)?.report;
  if (!before || !node.report || !seen.before) return undefined;
  const used = node.report.cpuSeconds - before.cpuSeconds;
  // It was started anew in between, or the node has repeated its last answer.
  return used <= 0 ? undefined : used / ((seen.atMs - seen.before.atMs) / 1e3);
}

/** A word on how a node stands. */
export function standing(node: Node): { state: State; word: string } {
  if (!answers(node)) return { state: 'bad', word: 'silent' };
  if (!node.report) return { state: 'unknown', word: 'older version' };
  const { waitsFor, freeDiskBytes, diskReserveBytes, diskBytes, residentBytes, memoryBudgetBytes } =
    node.report;
  if (waitsFor.length > 0) return { state: 'warn', word: 'not ready' };
  if (diskBytes > 0 && freeDiskBytes < diskReserveBytes) return { state: 'bad', word: 'disk full' };
  if (residentBytes > memoryBudgetBytes) return { state: 'bad', word: 'memory used up' };
  return { state: 'good', word: 'well' };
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

/** Writes are refused where `used` reaches `most`. */
const nearing = (used: number, most: number): State =>
  used >= most ? 'bad' : used > 0.9 * most ? 'warn' : 'good';

function Figures({ seen, node }: { seen: Seen; node: Node }) {
  const { status } = seen;
  const report = node.report;
  if (!report) return <p class="faint">{node.silent}</p>;
  const leads = status.groups.filter((group) => group.group !== 0 && leaderOf(group) === node.id).length;
  const used = cores(seen, node);
  const lag = lagOfNode(status, node.id);
  return (
    <dl>
      <div>
        <dt>Leads</dt>
        <dd>{many(leads, 'shard')}</dd>
      </div>
      <div>
        <dt>CPU</dt>
        <dd>{used === undefined ? '…' : `${used < 0.1 ? used.toFixed(2) : used.toFixed(1)} cores`}</dd>
      </div>
      <div>
        <dt>Behind</dt>
        <dd>{lag <= FEW_ENTRIES ? 'no' : count(lag)}</dd>
      </div>
      <Share
        name="Memory"
        share={report.residentBytes / report.memoryBudgetBytes}
        state={nearing(report.residentBytes, report.memoryBudgetBytes)}
        text={`${show(report.residentBytes, 'bytes')} of ${show(report.memoryBudgetBytes, 'bytes')}`}
      />
      <Share
        name="Disk"
        share={report.diskBytes > 0 ? 1 - report.freeDiskBytes / report.diskBytes : 0}
        state={nearing(report.diskReserveBytes, report.freeDiskBytes)}
        text={`${show(report.freeDiskBytes, 'bytes')} free`}
      />
    </dl>
  );
}

/** Behind a proxy or a tunnel, the addresses of nodes would lead past it, or nowhere. */
function isDirect({ node, nodes }: Status): boolean {
  const own = nodes.find(({ id }) => id === node)?.http;
  return own === location.host.replace(/^localhost:/, '127.0.0.1:');
}

function Card({ seen, node }: { seen: Seen; node: Node }) {
  const { state, word } = standing(node);
  const isHere = node.id === seen.status.node;
  return (
    <li class={`card ${state}`}>
      <header>
        <Sign state={state} />
        <h3>Node {node.id}</h3>
        <span class="word">{word}</span>
      </header>
      <p class="address">
        {isHere || !isDirect(seen.status) ? (
          node.http + (isHere ? ' · this page' : '')
        ) : (
          // The same page, seen by the other node.
          <a href={`${location.protocol}//${node.http}/`}>{node.http}</a>
        )}
      </p>
      <Figures seen={seen} node={node} />
    </li>
  );
}

export function NodeCards({ seen }: { seen: Seen }) {
  const { nodes } = seen.status;
  const zones = [...new Set(nodes.map(({ zone }) => zone))].sort();
  return (
    <section class="nodes" aria-label="Nodes">
      {zones.map((zone) => (
        <div key={zone} class="zone">
          {(zones.length > 1 || zone) && <h2>{zone ? `Zone ${zone}` : 'Without a zone'}</h2>}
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
