// The list of silences.

import * as api from '../../alerts';
import { nodeNow } from '../../clock';
import { Empty, ErrorMessage, Placeholder, Search, Toggle } from '../../components';
import { matchersText } from '../../matchers';
import { usePolled } from '../../polling';
import { IfMayChange } from '../../roles';
import { durationMs, lengthText, timeText, useTimeRange } from '../../time';
import { plural } from '../../units';
import { setParams, useUrlState } from '../../url_state';
import type { Zone } from '../../zone';
import { runAction } from './actions';
import { expire } from './silence_editor';

const POLL_MS = 15_000;
const MAX_SHOWN = 100;
const EXTENSIONS = ['1h', '1d'];

function SilenceRow({ silence, zone }: { silence: api.Silence; zone: Zone }) {
  const { id, matchers, createdBy, comment, status } = silence;
  const [startMs, endMs] = [Date.parse(silence.startsAt), Date.parse(silence.endsAt)];
  const isExpired = status.state === 'expired';
  const when = {
    active: `ends in ${lengthText(endMs - nodeNow())}, at`,
    pending: `from ${timeText(startMs, zone)} until`,
    expired: 'at',
  }[status.state];
  const extend = (by: string) =>
    runAction(async () => {
      // Fetch the silence again, because somebody else may have changed it since the list was loaded.
      const current = await api.fetchSilence(id);
      const toMs = Date.parse(current.endsAt) + (durationMs(by) ?? 0);
      await api.saveSilence({ ...current, endsAt: new Date(toMs).toISOString() });
      return { text: `The silence lasts until ${timeText(toMs, zone)}.` };
    });
  return (
    <li>
      <div>
        <code>{matchersText(matchers)}</code>
        <p>
          <bdi>{comment}</bdi>
        </p>
        <p class="faint">
          <span class={`tag ${status.state === 'active' ? 'good' : ''}`}>{status.state}</span> {when}{' '}
          {timeText(endMs, zone)} · {createdBy}
        </p>
      </div>
      <IfMayChange>
        <div class="actions">
          {!isExpired &&
            EXTENSIONS.map((by) => (
              <button key={by} type="button" onClick={() => extend(by)}>
                <span class="unseen">Extend: </span>+{by}
              </button>
            ))}
          <button type="button" onClick={() => setParams({ silence_id: id })}>
            {isExpired ? 'Recreate' : 'Edit'}
          </button>
          {!isExpired && (
            <button type="button" onClick={() => expire(id)}>
              Expire
            </button>
          )}
        </div>
      </IfMayChange>
    </li>
  );
}

export function Silences() {
  const { params } = useUrlState();
  const { zone } = useTimeRange();
  const withExpired = params.has('expired');
  const search = (params.get('search') ?? '').toLowerCase();
  const { data, error } = usePolled(POLL_MS, `silences ${withExpired}`, (signal) =>
    api.fetchSilences(withExpired, signal),
  );
  const found = data?.filter(({ matchers, comment, createdBy }) =>
    `${matchersText(matchers)} ${comment} ${createdBy}`.toLowerCase().includes(search),
  );
  return (
    <>
      <div class="controls">
        <Search param="search" label="Search silences" />
        <Toggle param="expired">Show expired</Toggle>
      </div>
      {error && <ErrorMessage error={error} />}
      {!found && !error && <Placeholder height={120} />}
      {found?.length === 0 && <Empty>{search ? 'No silences match.' : 'No active silences.'}</Empty>}
      {!!found?.length && (
        <ul class="silences sheet">
          {found.slice(0, MAX_SHOWN).map((silence) => (
            <SilenceRow key={silence.id} silence={silence} zone={zone} />
          ))}
        </ul>
      )}
      {found && found.length > MAX_SHOWN && (
        <p class="faint">
          Showing the first {MAX_SHOWN} of {plural(found.length, 'silence')}. The search covers all of them.
        </p>
      )}
    </>
  );
}
