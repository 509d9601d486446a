// Each person's shifts for calendar programs: as a file, or by a secret link.

import { useState } from 'preact/hooks';
import { get, request, withParams } from '../../api';
import type { CalendarLink, OnCall, OnCallPerson } from '../../openapi';
import { IfMayChange } from '../../roles';
import { saveFile } from '../../save_file';
import { Paged } from '../../status/parts';
import { runAction } from '../alerts/actions';

const PAGE = 20;
const LINKS = 'on_call/calendar_links';

function Calendar({ name: person, receiver, hasCalendarLink }: OnCallPerson) {
  // The link is kept in the state, because the node returns it only once.
  const [link, setLink] = useState<string>();
  const download = () =>
    runAction(async () => {
      const response = await request(withParams('on_call/calendar', { person }));
      saveFile(`on-call-${person}.ics`, 'text/calendar', [await response.text()]);
      return { text: `The calendar of ${person} is downloaded.` };
    });
  const mayBreak = () =>
    !hasCalendarLink || confirm(`Calendars that use the link of ${person} will no longer be updated.`);
  const make = () =>
    mayBreak() &&
    runAction(async () => {
      setLink((await get<CalendarLink>(LINKS, {}, { method: 'POST', body: { person } })).url);
      return { text: `The link of ${person} is made.` };
    });
  const revoke = () =>
    mayBreak() &&
    runAction(async () => {
      await request(withParams(LINKS, { person }), { method: 'DELETE' });
      setLink(undefined);
      return { text: `The link of ${person} is revoked.` };
    });
  return (
    <li>
      <div>
        <b>{person}</b> <span class="faint">notified by {receiver}</span>
      </div>
      <div class="controls" role="group" aria-label={`Calendar of ${person}`}>
        <button type="button" onClick={download}>
          Download
        </button>
        <IfMayChange>
          <button type="button" onClick={make}>
            {hasCalendarLink ? 'Replace link' : 'Make link'}
          </button>
          {hasCalendarLink && (
            <button type="button" onClick={revoke}>
              Revoke link
            </button>
          )}
        </IfMayChange>
      </div>
      {link && (
        <label class="note">
          Subscribe to this link in a calendar program. It needs no login, and is shown only now.
          <input readOnly value={link} onFocus={(event) => event.currentTarget.select()} />
        </label>
      )}
    </li>
  );
}

export function Calendars({ people }: Pick<OnCall, 'people'>) {
  return (
    <section class="sheet" aria-label="Calendars">
      <h2>Calendars</h2>
      <Paged
        class="silences"
        what="people"
        items={people}
        size={PAGE}
        render={(person) => <Calendar key={person.name} {...person} />}
      />
    </section>
  );
}
