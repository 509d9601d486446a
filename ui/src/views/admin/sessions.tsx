// The tab of the Admin view with the sessions of the people who have signed in.

import { get } from '../../api';
import type { EndedSessions, Session } from '../../openapi';
import { type Column, Table } from '../../table';
import { plural } from '../../units';
import { Notice, runAction } from '../alerts/actions';
import { Loaded, Time } from './loaded';

function endSessions({ name, subject }: Session) {
  if (!confirm(`End all sessions of ${name}?`)) return;
  runAction(async () => {
    // The person is identified by the subject, because two people may have the same name.
    const { ended } = await get<EndedSessions>('access/sessions', { person: subject }, { method: 'DELETE' });
    return { text: `Ended ${plural(ended, 'session')} of ${name}.` };
  });
}

const COLUMNS: Column<Session>[] = [
  { title: 'Person', cell: ({ name }) => <bdi>{name}</bdi>, by: ({ name }) => name },
  { title: 'Subject', cell: ({ subject }) => <bdi>{subject}</bdi>, wide: true },
  { title: 'Roles', cell: ({ scopes }) => scopes.join(', '), wide: true },
  {
    title: 'Signed in',
    cell: ({ createdAt }) => <Time time={createdAt} />,
    by: ({ createdAt }) => Date.parse(createdAt),
  },
  {
    title: 'Expires',
    cell: ({ expiresAt }) => <Time time={expiresAt} />,
    by: ({ expiresAt }) => Date.parse(expiresAt),
    wide: true,
  },
  {
    title: 'Action',
    cell: (session) => (
      <button type="button" class="link" onClick={() => endSessions(session)}>
        End sessions<span class="unseen"> of {session.name}</span>
      </button>
    ),
  },
];

function sessionTable(sessions: Session[]) {
  if (sessions.length === 0) return <p class="faint">Nobody is signed in with a company account.</p>;
  return (
    <>
      <Table caption="Sessions" rows={sessions} columns={COLUMNS} sorted={{ column: 0, down: false }} />
      <p class="faint">A person can sign in again for as long as the identity provider gives them a role.</p>
    </>
  );
}

export function Sessions() {
  return (
    <>
      <section class="sheet">
        <h2>Sessions</h2>
        <Loaded path="access/sessions" render={sessionTable} />
      </section>
      <Notice />
    </>
  );
}
