// The layout around every view: navigation, time range, login dialog, keyboard help and footer.

import { useEffect, useLayoutEffect, useRef, useState } from 'preact/hooks';
import { isLoggedIn, logIn, loginPrompt, logOut, refreshCount } from './api';
import { Icon, IconButton, isShortcut } from './components';
import { ROUTES, VIEWS } from './routes';
import { useStore } from './store';
import {
  clockText,
  dayText,
  durationMs,
  spanOf,
  timeControls,
  timeText,
  useTimeRange,
  viewDefaults,
} from './time';
import { now, setParams, urlOf, useUrlState } from './url_state';

const SPANS = ['15m', '1h', '6h', '1d', '7d'];
const REFRESHES = ['off', '10s', '30s', '1m', '5m'];

/** Advances the time periodically, except while the tab is hidden or text is selected. */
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
  // Zooming writes UTC times into the URL. Show them in the time zone of the axes.
  const isToday = time.toMs <= Date.now() && dayText(time.fromMs, time.utc) === dayText(Date.now(), time.utc);
  const readable = (given: string, ms: number) =>
    given.endsWith('Z') ? (isToday ? clockText : timeText)(ms, time.utc) : given;
  const text = `${readable(time.from, time.fromMs)} to ${readable(time.to, time.toMs)}`;
  const [invalid, setInvalid] = useState(false);
  const field = useRef<HTMLInputElement>(null);
  useLayoutEffect(() => {
    if (field.current) field.current.value = text;
    setInvalid(false);
  }, [text]);
  const submit = (event: Event) => {
    event.preventDefault();
    const typed = field.current?.value.trim() ?? '';
    const [from = '', to = 'now'] = typed.split(/\s+to\s+/);
    const span = spanOf(from, to, Date.now(), time.utc);
    setInvalid(!span);
    if (!span || typed === text) return;
    // Store absolute times: "14:05" would mean something else tomorrow, or in another time zone.
    const lasting = (given: string, ms: number) =>
      given.startsWith('now') ? given : new Date(ms).toISOString();
    setParams({ from: lasting(from, span.fromMs), to: to === 'now' ? undefined : lasting(to, span.toMs) });
  };
  return (
    <form class="time-field" onSubmit={submit}>
      <input
        ref={field}
        aria-label="Time range, such as “now-6h to now” or “14:05 to 14:20”"
        aria-invalid={invalid}
        spellcheck={false}
        onBlur={submit}
      />
      {invalid && (
        <p class="hint" role="alert">
          Try “now-6h to now”, “14:05 to 14:20” or “2026-01-31 to now”.
        </p>
      )}
    </form>
  );
}

function refreshAll() {
  now.set(Date.now());
  refreshCount.set(refreshCount.get() + 1);
}

function TimeControls({ refresh }: { refresh: string }) {
  const time = useTimeRange();
  return (
    <div class="time" role="group" aria-label="Time range">
      <div class="choice">
        {SPANS.map((span) => (
          <button
            key={span}
            type="button"
            aria-pressed={time.from === `now-${span}` && time.to === 'now'}
            onClick={() => setParams({ from: `now-${span}`, to: undefined })}
          >
            {span}
          </button>
        ))}
      </div>
      <IconButton icon="refresh" label="Refresh now" onClick={refreshAll} />
      <TimeField />
      <select
        aria-label="Auto-refresh interval"
        value={refresh}
        onChange={(event) => setParams({ refresh: event.currentTarget.value }, { replace: true })}
      >
        {[...new Set([...REFRESHES, refresh])].map((every) => (
          <option key={every} value={every}>
            Refresh: {every}
          </option>
        ))}
      </select>
      <select
        class="wide"
        aria-label="Time zone"
        value={time.utc ? 'utc' : ''}
        onChange={(event) => setParams({ tz: event.currentTarget.value || undefined }, { replace: true })}
      >
        <option value="">Local time</option>
        <option value="utc">UTC</option>
      </select>
    </div>
  );
}

export function Header() {
  const { view, params } = useUrlState();
  const defaults = useStore(viewDefaults);
  const hasTime = useStore(timeControls) && ROUTES[view].from;
  const refresh = params.get('refresh') ?? defaults?.refresh ?? ROUTES[view].refresh ?? 'off';
  useRefresh(durationMs(refresh) ?? 0);
  const tenant = params.get('tenant');
  // Render again after a login, to show "Log out".
  useStore(refreshCount);
  return (
    <header class="top">
      <a class="skip" href="#content">
        Skip to content
      </a>
      <div class="bar">
        <a class="brand" href={urlOf('overview')} aria-label="Quorate, overview">
          <img src="./icon.svg" alt="" width="24" height="24" />
          <span>Quorate</span>
        </a>
        <nav aria-label="Views">
          {VIEWS.map((name) => (
            <a key={name} href={urlOf(name)} aria-current={name === view ? 'page' : undefined}>
              {ROUTES[name].title}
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
      {hasTime && <TimeControls refresh={refresh} />}
    </header>
  );
}

/** Opens a modal dialog when it is mounted. */
function useModal() {
  const dialog = useRef<HTMLDialogElement>(null);
  useEffect(() => {
    dialog.current?.showModal();
  }, []);
  return dialog;
}

function LoginForm({ reason }: { reason: string }) {
  const dialog = useModal();
  const [byToken, setByToken] = useState(true);
  const submit = (event: SubmitEvent) => {
    event.preventDefault();
    const given = new FormData(event.currentTarget as HTMLFormElement);
    const text = (name: string) => String(given.get(name) ?? '').trim();
    if (byToken) logIn(`Bearer ${text('token')}`);
    else {
      // `btoa` accepts only Latin-1, so encode the password as UTF-8 first.
      const bytes = new TextEncoder().encode(`${text('user')}:${String(given.get('password') ?? '')}`);
      logIn(`Basic ${btoa(String.fromCharCode(...bytes))}`);
    }
  };
  return (
    <dialog ref={dialog} aria-labelledby="login-title" onClose={() => loginPrompt.set(undefined)}>
      <form onSubmit={submit}>
        <h2 id="login-title">Log in</h2>
        <p class="faint sentence">{reason}</p>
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
          An administrator can create a token with <code>quorate access token add NAME --role 'read@*'</code>.
          Creating silences also requires the <code>rules</code> role. The login lasts until this tab is
          closed.
        </p>
        <div class="buttons">
          <button type="button" onClick={() => dialog.current?.close()}>
            Cancel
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
  const reason = useStore(loginPrompt);
  return reason === undefined ? null : <LoginForm reason={reason} />;
}

const KEYS: [string, string][] = [
  ['/', 'Focus the search or query field'],
  ['?', 'Show this help'],
  ['t', 'Switch between chart and table'],
  ['f', 'Toggle full screen'],
  ['← →', 'Move the cursor in a chart'],
  ['Shift ← →', 'Select a time range; Enter zooms in'],
  ['Enter, Ctrl Enter', 'In a table: show only this series, hide it'],
  ['↑ ↓ ← →', 'In a trace: select a span, close it, open it'],
  ['+ −', 'Zoom the world map; arrow keys pan'],
  ['Enter, Shift Enter', 'Execute the query, insert a new line'],
];

function HelpDialog({ onClose }: { onClose: () => void }) {
  const dialog = useModal();
  return (
    <dialog ref={dialog} aria-labelledby="help-title" onClose={onClose}>
      <h2 id="help-title">Keyboard shortcuts</h2>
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
        Keyboard shortcuts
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
