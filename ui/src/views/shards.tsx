// Which node has which shard, who leads, and who is behind.

import { FEW_ENTRIES, type Group, lagOf, leaderOf, type Status } from '../cluster';
import { count } from '../units';

/** More columns are not looked through by anybody: of more, only those with a trouble are shown. */
const MOST = 64;

function Cell({ group, node }: { group: Group; node: number }) {
  const replica = group.replicas.find((candidate) => candidate.node === node);
  if (!replica)
    return (
      <td class="none">
        <span class="unseen">no replica</span>
      </td>
    );
  if (!replica.report) {
    return (
      <td class="bad">
        <span aria-hidden="true">✕</span>
        <span class="unseen">silent</span>
      </td>
    );
  }
  const lag = lagOf(group, replica);
  const leads = leaderOf(group) === node;
  if (lag > FEW_ENTRIES && !leads)
    return (
      <td class="warn">
        {count(lag)}
        <span class="unseen"> entries behind</span>
      </td>
    );
  return (
    <td class={leads ? 'leads' : ''}>
      <span aria-hidden="true">{leads ? '●' : '○'}</span>
      <span class="unseen">{leads ? 'leader' : 'follower'}</span>
    </td>
  );
}

export function Shards({ status }: { status: Status }) {
  const isWell = (group: Group) =>
    leaderOf(group) !== undefined && group.replicas.every(({ report }) => report);
  const all = status.groups;
  const shown =
    all.length <= MOST ? all : [...all].sort((a, b) => Number(isWell(a)) - Number(isWell(b))).slice(0, MOST);
  return (
    <section class="shards">
      <h2>Replicas</h2>
      <p class="faint">
        <span aria-hidden="true">●</span> leads, <span aria-hidden="true">○</span> follows, a number: so many
        entries behind, <span aria-hidden="true">✕</span> silent. A shard holds a part of the series; “meta”
        holds the list of nodes, tokens and limits.
        {all.length > shown.length && ` ${MOST} of ${count(all.length)}, those with a trouble first.`}
      </p>
      <div class="scroll" tabIndex={0} role="region" aria-label="Replicas by node and shard">
        <table class="grid">
          <thead>
            <tr>
              <th scope="col">Node</th>
              {shown.map(({ group }) => (
                <th key={group} scope="col">
                  {group === 0 ? 'meta' : group}
                </th>
              ))}
            </tr>
          </thead>
          <tbody>
            {status.nodes.map((node) => (
              <tr key={node.id}>
                <th scope="row">{node.id}</th>
                {shown.map((group) => (
                  <Cell key={group.group} group={group} node={node.id} />
                ))}
              </tr>
            ))}
          </tbody>
        </table>
      </div>
    </section>
  );
}
