// What stands around every view: where one can go, which time is shown, who is asked for a login.

import { useEffect, useLayoutEffect, useRef, useState } from 'preact/hooks';
import { isLoggedIn, logIn, loginWanted, logOut, round } from './api';
import { Icon, IconButton, isShortcut } from './parts';
import { addressOf, change, now, usePlace, type View } from './place';
import { useStore } from './store';
import { clockText, dayText, durationMs, spanOf, timeText, useTimeRange } from './time';

const LINKS: [View, string][] = [
  ['', 'Overview'],
  ['explore', 'Explore'],
  ['hosts', 'Hosts'],
  ['changes', 'Changes'],
  ['metrics-browser', 'Metrics'],
  ['cardinality', 'Cardinality'],
  ['map', 'Map'],
  ['alerts', 'Alerts'],
];
/** Views that show one moment. */
const TIMELESS: View[] = ['cardinality', 'alerts'];
const SPANS = ['15m', '1h', '6h', '1d', '7d'];
const REFRESHES = ['off', '10s', '30s', '1m', '5m'];

export const titleOf = (view: View) => LINKS.find(([name]) => name === view)?.[1] ?? 'Quorate';

/** Moves the time on, but not while the page is hidden or somebody copies something. */
function useRefresh(everyMs: number) {
  useEffect(() => {
    if (everyMs === 0) return;
    const timer = setInterval(
      () => {
        if (!document.hidden && !getSelection()?.toString()) now.set(Date.now());
      },
      Math.max(1_000, everyMs),
    );
    return () => clearInterval(timer);
  }, [everyMs]);
}

function TimeField() {
  const time = useTimeRange();
  // A zoom leaves times in UTC in the address; people read those of the axes.
  const isToday = time.toMs <= Date.now() && dayText(time.fromMs, time.utc) === dayText(Date.now(), time.utc);
  const readable = (given: string, ms: number) =>
    given.endsWith('Z') ? (isToday ? clockText : timeText)(ms, time.utc) : given;
  const text = `${readable(time.from, time.fromMs)} to ${readable(time.to, time.toMs)}`;
  const [wrong, setWrong] = useState(false);
  const field = useRef<HTMLInputElement>(null);
  useLayoutEffect(() => {
    if (field.current) field.current.value = text;
    setWrong(false);
  }, [text]);
  const submit = (event: Event) => {
    event.preventDefault();
    const typed = field.current?.value.trim() ?? '';
    const [from = '', to = 'now'] = typed.split(/\s+to\s+/);
    const span = spanOf(from, to, Date.now(), time.utc);
    setWrong(!span);
    if (!span || typed === text) return;
    // 14:05 is another moment tomorrow, and for who gets the address in another zone.
    const lasting = (given: string, ms: number) =>
      given.startsWith('now') ? given : new Date(ms).toISOString();
    change({ from: lasting(from, span.fromMs), to: to === 'now' ? undefined : lasting(to, span.toMs) });
  };
  return (
    <form class="time-field" onSubmit={submit}>
      <input
        ref={field}
        aria-label="Time, such as “now-6h to now” or “14:05 to 14:20”"
        aria-invalid={wrong}
        spellcheck={false}
        onBlur={submit}
      />
      {wrong && (
        <p class="hint" role="alert">
          Try “now-6h to now”, “14:05 to 14:20” or “2026-01-31 to now”.
        </p>
      )}
    </form>
  );
}

function askAgain() {
  now.set(Date.now());
  round.set(round.get() + 1);
}

function TimeControls({ refresh }: { refresh: string }) {
  const time = useTimeRange();
  return (
    <div class="time" role="group" aria-label="Time">
      <div class="choice">
        {SPANS.map((span) => (
          <button
            key={span}
            type="button"
            aria-pressed={time.from === `now-${span}` && time.to === 'now'}
            onClick={() => change({ from: `now-${span}`, to: undefined })}
          >
            {span}
          </button>
        ))}
      </div>
      <IconButton icon="refresh" label="Refresh now" onClick={askAgain} />
      <TimeField />
      <select
        aria-label="Refresh by itself"
        value={refresh}
        onChange={(event) => change({ refresh: event.currentTarget.value }, { replace: true })}
      >
        {REFRESHES.map((every) => (
          <option key={every} value={every}>
            auto: {every}
          </option>
        ))}
      </select>
      <select
        class="wide"
        aria-label="Time zone"
        value={time.utc ? 'utc' : ''}
        onChange={(event) => change({ tz: event.currentTarget.value || undefined }, { replace: true })}
      >
        <option value="">local time</option>
        <option value="utc">UTC</option>
      </select>
    </div>
  );
}

export function Header() {
  const { view, params } = usePlace();
  // These two are for watching.
  const refresh = params.get('refresh') ?? (view === '' || view === 'alerts' ? '30s' : 'off');
  useRefresh(durationMs(refresh) ?? 0);
  const tenant = params.get('tenant');
  // Somebody may have logged in.
  useStore(round);
  return (
    <header class="top">
      <a class="skip" href="#content">
        Skip to the content
      </a>
      <div class="bar">
        <a class="brand" href={addressOf('')} aria-label="Quorate, overview">
          <img src="./icon.svg" alt="" width="24" height="24" />
          <span>Quorate</span>
        </a>
        <nav aria-label="Views">
          {LINKS.map(([name, title]) => (
            <a key={name} href={addressOf(name)} aria-current={name === view ? 'page' : undefined}>
              {title}
            </a>
          ))}
        </nav>
        {tenant && <span class="tenant">tenant {tenant}</span>}
        {isLoggedIn() && (
          <button
            type="button"
            class="plain"
            onClick={() => {
              logOut();
              location.reload();
            }}
          >
            Log out
          </button>
        )}
      </div>
      {!TIMELESS.includes(view) && <TimeControls refresh={refresh} />}
    </header>
  );
}

/** A dialogue that is open as long as it is there. */
function useModal() {
  const dialog = useRef<HTMLDialogElement>(null);
  useEffect(() => {
    dialog.current?.showModal();
  }, []);
  return dialog;
}

function LoginForm({ said }: { said: string }) {
  const dialog = useModal();
  const [byToken, setByToken] = useState(true);
  const submit = (event: SubmitEvent) => {
    event.preventDefault();
    const given = new FormData(event.currentTarget as HTMLFormElement);
    const text = (name: string) => String(given.get(name) ?? '').trim();
    if (byToken) logIn(`Bearer ${text('token')}`);
    else {
      // Any script may be in a password, and btoa takes Latin letters alone.
      const bytes = new TextEncoder().encode(`${text('user')}:${String(given.get('password') ?? '')}`);
      logIn(`Basic ${btoa(String.fromCharCode(...bytes))}`);
    }
  };
  return (
    <dialog ref={dialog} aria-labelledby="login-title" onClose={() => loginWanted.set(undefined)}>
      <form onSubmit={submit}>
        <h2 id="login-title">Log in</h2>
        <p class="faint sentence">{said}</p>
        <div class="choice">
          <button type="button" aria-pressed={byToken} onClick={() => setByToken(true)}>
            Token
          </button>
          <button type="button" aria-pressed={!byToken} onClick={() => setByToken(false)}>
            User and password
          </button>
        </div>
        {byToken ? (
          <label>
            Token
            <input name="token" type="password" autocomplete="off" required autofocus />
          </label>
        ) : (
          <>
            <label>
              User
              <input name="user" autocomplete="username" required />
            </label>
            <label>
              Password
              <input name="password" type="password" autocomplete="current-password" required />
            </label>
          </>
        )}
        <p class="faint">
          An administrator makes a token with <code>quorate access token add NAME --role 'read@*'</code>.
          Silences need the role <code>rules</code> too. The login lasts until this tab is closed.
        </p>
        <div class="buttons">
          <button type="button" onClick={() => dialog.current?.close()}>
            Not now
          </button>
          <button type="submit" class="main">
            Log in
          </button>
        </div>
      </form>
    </dialog>
  );
}

export function Login() {
  const said = useStore(loginWanted);
  return said === undefined ? null : <LoginForm said={said} />;
}

const KEYS: [string, string][] = [
  ['/', 'to the search or the first query'],
  ['?', 'this list'],
  ['t', 'table instead of the chart, and back'],
  ['f', 'the chart in full size, and back'],
  ['← →', 'read values of a chart'],
  ['Shift ← →', 'mark a span, Enter zooms into it'],
  ['Enter, Ctrl Enter', 'in a table: only this series, all but this one'],
  ['+ −', 'zoom the world map; arrows move it'],
  ['Enter, Shift Enter', 'ask, begin a new line'],
];

function HelpDialog({ onClose }: { onClose: () => void }) {
  const dialog = useModal();
  return (
    <dialog ref={dialog} aria-labelledby="help-title" onClose={onClose}>
      <h2 id="help-title">Keys</h2>
      <dl class="keys">
        {KEYS.map(([key, what]) => (
          <div key={key}>
            <dt>
              <kbd>{key}</kbd>
            </dt>
            <dd>{what}</dd>
          </div>
        ))}
      </dl>
      <p class="faint">Drag across a chart to zoom. The browser’s Back button undoes it.</p>
      <div class="buttons">
        <button type="button" class="main" onClick={() => dialog.current?.close()}>
          Close
        </button>
      </div>
    </dialog>
  );
}

export function Help() {
  const [open, setOpen] = useState(false);
  useEffect(() => {
    const keys = (event: KeyboardEvent) => {
      if (!isShortcut(event)) return;
      if (event.key === '?') setOpen(true);
      else if (event.key === '/') {
        const search = document.querySelector<HTMLElement>('[data-search]');
        if (!search) return;
        search.focus();
        event.preventDefault();
      }
    };
    addEventListener('keydown', keys);
    return () => removeEventListener('keydown', keys);
  }, []);
  return (
    <>
      <button type="button" class="link" onClick={() => setOpen(true)}>
        Keys
      </button>
      {open && <HelpDialog onClose={() => setOpen(false)} />}
    </>
  );
}

export function Footer() {
  return (
    <footer>
      <span>
        <Icon name="chart" /> Quorate
      </span>
      <Help />
      <a href="./metrics">Metrics of this node</a>
      <a href="./licences.txt">Licences</a>
    </footer>
  );
}
