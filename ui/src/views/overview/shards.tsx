// A grid of the replicas on each node, with their roles and their lag.

import { type Group, IN_FLIGHT_ENTRIES, lagOf, leaderOf, type Status } from '../../cluster';
import { count } from '../../units';

/** The maximum number of columns. In a larger cluster, unhealthy groups are shown first. */
const MAX_SHOWN = 64;

function Cell({ group, node, isUp }: { group: Group; node: number; isUp: boolean }) {
  const replica = group.replicas.find((candidate) => candidate.node === node);
  if (!replica)
    return (
      <td class="none">
        <span class="unseen">no replica</span>
      </td>
    );
  const leads = leaderOf(group) === node;
  if (!replica.report && isUp && !leads) {
    return (
      <td class="warn">
        <span aria-hidden="true">?</span>
        <span class="unseen">no report</span>
      </td>
    );
  }
  if (!isUp) {
    return (
      <td class="bad">
        <span aria-hidden="true">✕</span>
        <span class="unseen">unreachable</span>
      </td>
    );
  }
  const lag = lagOf(group, replica);
  if (lag > IN_FLIGHT_ENTRIES && !leads)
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
  const isHealthy = (group: Group) =>
    leaderOf(group) !== undefined && group.replicas.every(({ report }) => report);
  const all = status.groups;
  const shown =
    all.length <= MAX_SHOWN
      ? all
      : [...all].sort((a, b) => Number(isHealthy(a)) - Number(isHealthy(b))).slice(0, MAX_SHOWN);
  return (
    <section class="shards">
      <h2>Replicas</h2>
      <p class="faint">
        <span aria-hidden="true">●</span> leader, <span aria-hidden="true">○</span> follower,{' '}
        <span aria-hidden="true">✕</span> unreachable, <span aria-hidden="true">?</span> no report. A number
        is the lag in log entries. Each shard holds part of the series; the meta group holds nodes, tokens and
        limits.
        {all.length > shown.length &&
          ` Showing ${MAX_SHOWN} of ${count(all.length)} groups, unhealthy ones first.`}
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
                  <Cell key={group.group} group={group} node={node.id} isUp={node.up} />
                ))}
              </tr>
            ))}
          </tbody>
        </table>
      </div>
    </section>
  );
}
