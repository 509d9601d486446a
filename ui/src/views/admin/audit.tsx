// The tab of the Admin view with the audit log.

import { Notes, Search } from '../../components';
import type { AuditedChange, NodeRefusals, Refusal } from '../../openapi';
import { Flag, Paged } from '../../status/parts';
import { matcher } from '../../status/search';
import { count } from '../../units';
import { useUrlState } from '../../url_state';
import { Commands, Loaded, Time } from './loaded';

type Entry = AuditedChange & { refusal?: Refusal & { node: number } };

const ENTRIES_PER_PAGE = 20;

function entryRow({ time, who, from, what, refusal }: Entry, at: number) {
  return (
    <li key={at}>
      <span class="faint">
        <Time time={time} />
      </span>
      <span>
        <b>
          <bdi>{who}</bdi>
        </b>
        {from && <span class="faint"> from {from}</span>}
      </span>
      <div>
        <bdi>{what}</bdi>{' '}
        {refusal && refusal.times > 1 && <Flag state="warn">{count(refusal.times)} times</Flag>}
        {refusal && (
          <p class="help faint">
            Node {refusal.node}
            {refusal.times > 1 && (
              <>
                , since <Time time={refusal.first} />
              </>
            )}
            : <bdi>{refusal.why}</bdi>
          </p>
        )}
      </div>
    </li>
  );
}

/** Shows entries of the audit log. `entries` are sorted with the newest first. */
function Entries({ entries, what }: { entries: Entry[]; what: string }) {
  const search = useUrlState().params.get('search') ?? '';
  const found = entries.filter(
    matcher(search, (entry) => [entry.who, entry.from, entry.what, entry.refusal?.why].join(' ')),
  );
  if (found.length === 0)
    return (
      <p class="faint">
        No {what} {search ? 'match this search' : 'are recorded'}.
      </p>
    );
  return (
    <Paged key={search} class="audit" items={found} size={ENTRIES_PER_PAGE} what={what} render={entryRow} />
  );
}

function refusalList(nodes: NodeRefusals[]) {
  const entries = nodes
    .flatMap(({ node, refusals }) =>
      refusals.map((refusal) => ({ ...refusal, time: refusal.last, refusal: { ...refusal, node } })),
    )
    .sort((a, b) => Date.parse(b.time) - Date.parse(a.time));
  return (
    <>
      <Notes
        notes={nodes.flatMap(({ node, error }) =>
          error ? [`The refusals of node ${node} are missing: ${error}`] : [],
        )}
      />
      <Entries entries={entries} what="refusals" />
    </>
  );
}

export function Audit() {
  return (
    <>
      <Search param="search" label="Search the audit log" />
      <section class="sheet">
        <h2>Changes</h2>
        <Loaded<AuditedChange[]>
          path="access/changes"
          render={(changes) => <Entries entries={[...changes].reverse()} what="changes" />}
        />
      </section>
      <section class="sheet">
        <h2>Refusals</h2>
        <Loaded path="access/refusals" render={refusalList} />
      </section>
      <Commands commands={[['To export the log', 'quorate audit --since 1d --json']]} />
    </>
  );
}
