// The list of silences, and the controls that create one.

import { useState } from 'preact/hooks';
import * as api from '../../alerts';
import { durationMs, durationText } from '../../time';
import { plural } from '../../units';
import { setParams } from '../../url_state';

const MAX_SHOWN = 100;
const DURATIONS = ['1h', '8h', '3d'];

/** Runs a change, and shows the error if it fails. */
export type RunAction = (what: () => Promise<void>) => Promise<void>;

function Durations({ onChoice }: { onChoice: (forMs: number) => void }) {
  return (
    <span class="choice" role="group" aria-label="Silence for">
      {DURATIONS.map((time) => (
        <button key={time} type="button" onClick={() => onChoice(durationMs(time) ?? 0)}>
          {time}
        </button>
      ))}
    </span>
  );
}

export function SilenceButtons({ alert, runAction }: { alert: api.Alert; runAction: RunAction }) {
  const [open, setOpen] = useState(false);
  if (open)
    return (
      <Durations onChoice={(forMs) => runAction(() => api.silence(api.matchersFor(alert.labels), forMs))} />
    );
  return (
    <button type="button" onClick={() => setOpen(true)}>
      Silence
    </button>
  );
}

/** The target of a link to a new silence. Opening the link doesn't create the silence yet. */
export function NewSilence({
  filter,
  comment,
  runAction,
}: {
  filter: string;
  comment: string;
  runAction: RunAction;
}) {
  const matchers = api.parseMatchers(filter);
  const close = () => setParams({ silence: undefined, comment: undefined }, { replace: true });
  const make = (all: api.Matcher[], forMs: number) =>
    runAction(() => api.silence(all, forMs, comment || undefined).then(close));
  return (
    <section class="alert" aria-label="New silence">
      <header>
        <h2>New silence</h2>
        <button type="button" onClick={close}>
          Cancel
        </button>
      </header>
      {matchers ? (
        <>
          <p>
            <code>{api.matchersText(matchers)}</code> <bdi class="faint">{comment}</bdi>
          </p>
          <p>
            Silence the matching alerts for <Durations onChoice={(forMs) => make(matchers, forMs)} />
          </p>
        </>
      ) : (
        <p role="alert">
          The link has no valid matchers
          {filter && (
            <>
              : <code>{filter}</code>
            </>
          )}
          . Silence an alert below, or use <code>quorate silence add</code>.
        </p>
      )}
    </section>
  );
}

export function SilenceList({ list, runAction }: { list: api.Silence[]; runAction: RunAction }) {
  const shown = list.filter(({ status }) => status.state !== 'expired');
  if (shown.length === 0) return <p class="faint">No active silences.</p>;
  return (
    <>
      <ul class="silences">
        {shown.slice(0, MAX_SHOWN).map(({ id, matchers, endsAt, createdBy, comment, status }) => (
          <li key={id}>
            <div>
              <code>{api.matchersText(matchers)}</code>
              <p class="faint">
                {status.state === 'pending' ? 'pending, ' : ''}expires in{' '}
                {durationText(Math.max(0, Math.round((Date.parse(endsAt) - Date.now()) / 60e3) * 60e3))}·{' '}
                {createdBy}
                {comment && `: ${comment}`}
              </p>
            </div>
            <button type="button" onClick={() => runAction(() => api.expireSilence(id))}>
              Expire
            </button>
          </li>
        ))}
      </ul>
      {shown.length > MAX_SHOWN && (
        <p class="faint">
          Showing the first {MAX_SHOWN} of {plural(shown.length, 'silence')}.{' '}
          <code>quorate silence list</code> shows all of them.
        </p>
      )}
    </>
  );
}
