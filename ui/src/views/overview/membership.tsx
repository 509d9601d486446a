// Nodes that are draining or in maintenance, and the moves of replicas.

import { get } from '../../api';
import { nodeNow } from '../../clock';
import { ErrorMessage, type State, StatusIcon } from '../../components';
import type { Member, ReplicaMove, Membership as Status } from '../../openapi';
import { usePolled } from '../../polling';
import { type Column, Table } from '../../table';
import { lengthText } from '../../time';
import { formatValue, plural } from '../../units';

const POLL_MS = 2_500;
const TIMEOUT_MS = 10_000;
const RULES_GROUP = 0x10000;

interface Notice {
  state: State;
  what: string;
  detail: string;
}

function noticesOf({ id, state, maintenanceUntilMs, replicas }: Member): Notice[] {
  const found: Notice[] = [];
  const note = (state: State, what: string, detail: string) =>
    found.push({ state, what: `Node ${id} ${what}`, detail });
  if (state === 'drained') note('unknown', 'is drained.', 'It holds no replicas, and can be removed.');
  if (state === 'draining' || state === 'removing') {
    const what = state === 'draining' ? 'is draining.' : 'is being removed.';
    note('unknown', what, `It still holds ${plural(replicas, 'replica')}.`);
  }
  if (maintenanceUntilMs !== null) {
    const left = lengthText(maintenanceUntilMs - nodeNow());
    note('unknown', 'is in maintenance.', `For ${left}, its replicas aren’t rebuilt when it is down.`);
  }
  return found;
}

/** The id of the first group of log lines. Groups of spans have lower ids. */
const FIRST_LINE_GROUP = 0x2_0040;

const nameOf = (group: number) =>
  group === 0
    ? 'meta'
    : group === RULES_GROUP
      ? 'rules'
      : `${group < RULES_GROUP ? 'shard' : group < FIRST_LINE_GROUP ? 'spans' : 'lines'} ${group}`;

const COLUMNS: Column<ReplicaMove>[] = [
  { title: 'Group', cell: ({ group }) => nameOf(group) },
  { title: 'From node', cell: ({ fromNodes }) => fromNodes.join(', ') },
  { title: 'To node', cell: ({ toNodes }) => toNodes.join(', ') },
  { title: 'Reason', cell: ({ reason }) => reason.replace('_', ' '), wide: true },
  { title: 'Step', cell: ({ step }) => step },
  { title: 'Size', cell: ({ bytes }) => formatValue(bytes, 'bytes'), figures: true },
];

export function Membership() {
  const { data, error } = usePolled(POLL_MS, 'membership', () =>
    get<Status>('status/membership', {}, { signal: AbortSignal.timeout(TIMEOUT_MS) }),
  );
  // Two errors are not shown. Status 400 means that an upgrade isn't finalized, so nothing moves. Status 0
  // means an unreachable node, which the overview already reports.
  if (error) return error.status === 400 || error.status === 0 ? null : <ErrorMessage error={error} />;
  if (!data) return null;
  const notices = data.members.flatMap(noticesOf);
  return (
    <>
      {notices.length > 0 && (
        <section class="issues" aria-label="Membership">
          <h2>Membership</h2>
          <ul>
            {notices.map(({ state, what, detail }) => (
              <li key={what + detail}>
                <StatusIcon state={state} />
                <div>
                  <b>{what}</b>
                  <p>{detail}</p>
                </div>
              </li>
            ))}
          </ul>
        </section>
      )}
      {data.moves.length > 0 && (
        <section class="issues" aria-label="Moves">
          <h2>{plural(data.moves.length, 'move')} of replicas</h2>
          <Table caption="Moves of replicas" columns={COLUMNS} rows={data.moves} />
        </section>
      )}
    </>
  );
}
