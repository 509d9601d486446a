// Silences: those that hold, and the ways to make one.

import { useState } from 'preact/hooks';
import * as api from '../alerts';
import { change } from '../place';
import { durationMs, durationText } from '../time';
import { many } from '../units';

const MOST_SHOWN = 100;
const LENGTHS = ['1h', '8h', '3d'];

/** Makes a change, and shows its refusal. */
export type Act = (what: () => Promise<void>) => Promise<void>;

function Lengths({ onChoice }: { onChoice: (forMs: number) => void }) {
  return (
    <span class="choice" role="group" aria-label="Silence for">
      {LENGTHS.map((time) => (
        <button key={time} type="button" onClick={() => onChoice(durationMs(time) ?? 0)}>
          {time}
        </button>
      ))}
    </span>
  );
}

export function SilenceButtons({ alert, act }: { alert: api.Alert; act: Act }) {
  const [open, setOpen] = useState(false);
  if (open)
    return <Lengths onChoice={(forMs) => act(() => api.silence(api.matchersFor(alert.labels), forMs))} />;
  return (
    <button type="button" onClick={() => setOpen(true)}>
      Silence
    </button>
  );
}

/** Where a link to a new silence leads. The link alone changes nothing. */
export function NewSilence({ filter, comment, act }: { filter: string; comment: string; act: Act }) {
  const matchers = api.parseMatchers(filter);
  const close = () => change({ silence: undefined, comment: undefined }, { replace: true });
  const make = (all: api.Matcher[], forMs: number) =>
    act(() => api.silence(all, forMs, comment || undefined).then(close));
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
            Silence the matching alerts for <Lengths onChoice={(forMs) => make(matchers, forMs)} />
          </p>
        </>
      ) : (
        <p role="alert">
          The link has no matchers that can be read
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

export function SilenceList({ list, act }: { list: api.Silence[]; act: Act }) {
  const shown = list.filter(({ status }) => status.state !== 'expired');
  if (shown.length === 0) return <p class="faint">Nothing is silenced.</p>;
  return (
    <>
      <ul class="silences">
        {shown.slice(0, MOST_SHOWN).map(({ id, matchers, endsAt, createdBy, comment, status }) => (
          <li key={id}>
            <div>
              <code>{api.matchersText(matchers)}</code>
              <p class="faint">
                {status.state === 'pending' ? 'begins later, ' : ''}for{' '}
                {durationText(Math.max(0, Math.round((Date.parse(endsAt) - Date.now()) / 60e3) * 60e3))} more
                · {createdBy}
                {comment && `: ${comment}`}
              </p>
            </div>
            <button type="button" onClick={() => act(() => api.endSilence(id))}>
              End
            </button>
          </li>
        ))}
      </ul>
      {shown.length > MOST_SHOWN && (
        <p class="faint">
          The first {MOST_SHOWN} of {many(shown.length, 'silence')}. <code>quorate silence list</code> has
          all.
        </p>
      )}
    </>
  );
}
