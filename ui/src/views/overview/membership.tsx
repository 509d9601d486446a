// Nodes that are draining or down, damaged replicas, the moves of replicas, and what blocks them.

import { get } from '../../api';
import { nodeNow } from '../../clock';
import { ErrorMessage, type State, StatusIcon } from '../../components';
import { usePolled } from '../../polling';
import { type Column, Table } from '../../table';
import { lengthText } from '../../time';
import { formatValue, plural } from '../../units';

const POLL_MS = 2_500;
const TIMEOUT_MS = 10_000;
const RULES_GROUP = 0x10000;

interface Healing {
  state: 'waiting' | 'rebuilding' | 'blocked';
  message: string;
}

interface Member {
  id: number;
  state: 'active' | 'draining' | 'drained' | 'removing';
  maintenanceUntilMs: number | null;
  replicas: number;
  healing: Healing | null;
}

interface Move {
  group: number;
  fromNodes: number[];
  toNodes: number[];
  reason: string;
  step: string;
  bytes: number;
}

interface Status {
  members: Member[];
  moves: Move[];
  blocked: { node: number | null; message: string }[];
  scrubs: { group: number; node: number; repair: Healing | null }[];
  warnings: string[];
}

interface Notice {
  state: State;
  what: string;
  detail: string;
}

const sentence = (text: string) => text.charAt(0).toUpperCase() + text.slice(1).replace(/\.?$/, '.');

const HEALING = {
  waiting: 'Healing hasn’t begun yet.',
  rebuilding: 'The cluster is healing.',
  blocked: 'Healing is blocked.',
};

function noticesOf({ id, state, maintenanceUntilMs, replicas, healing }: Member): Notice[] {
  const found: Notice[] = [];
  const note = (state: State, what: string, detail: string) =>
    found.push({ state, what: `Node ${id} ${what}`, detail });
  if (healing) {
    const what = `is down. ${HEALING[healing.state]}`;
    note(healing.state === 'blocked' ? 'bad' : 'warn', what, sentence(healing.message));
  }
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

/** One notice for each distinct reason. That of a node that is down is in its own notice already. */
function blockedNotices({ blocked, members }: Status): Notice[] {
  const notices = blocked
    .filter(({ node }) => !members.some(({ id, healing }) => id === node && healing?.state === 'blocked'))
    .map(({ node, message }) => ({
      state: 'warn' as const,
      what: node === null ? 'Replicas can’t be added.' : `Replicas can’t move off node ${node}.`,
      detail: sentence(message),
    }));
  return [...new Map(notices.map((notice) => [notice.what + notice.detail, notice])).values()];
}

function damageNotices({ scrubs }: Status): Notice[] {
  return scrubs.flatMap(({ group, node, repair }) =>
    repair
      ? {
          state: repair.state === 'blocked' ? 'bad' : 'warn',
          what: `The replica of ${group < RULES_GROUP ? 'shard' : 'span group'} ${group} on node ${node} is damaged. Check that node’s disk.`,
          detail: sentence(repair.message),
        }
      : [],
  );
}

const warningNotices = ({ warnings }: Status): Notice[] =>
  warnings.map((detail) => ({ state: 'warn', what: 'The nodes’ setup needs a change.', detail }));

const nameOf = (group: number) =>
  group === 0
    ? 'meta'
    : group === RULES_GROUP
      ? 'rules'
      : `${group < RULES_GROUP ? 'shard' : 'spans'} ${group}`;

const COLUMNS: Column<Move>[] = [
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
  // Until an upgrade is finalized, nothing moves. The overview itself reports a node that doesn't answer.
  if (error) return error.status === 400 || error.status === 0 ? null : <ErrorMessage error={error} />;
  if (!data) return null;
  const notices = [
    ...data.members.flatMap(noticesOf),
    ...blockedNotices(data),
    ...damageNotices(data),
    ...warningNotices(data),
  ];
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
