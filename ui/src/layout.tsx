// The layout around every view: header, warnings, keyboard help and footer.

import { useContext, useEffect, useState } from 'preact/hooks';
import { AlertCounts, badgeText } from './alert_counts';
import { caller } from './caller';
import { clockOffsetMs, nodeNow } from './clock';
import { Icon, isShortcut, Notes, StatusIcon, useModal } from './components';
import { type LocalCopy, useLocalCopy } from './freshness';
import { silentSinceMs } from './liveness';
import { Account, Navigation } from './navigation';
import { ROUTES } from './routes';
import { useStore } from './store';
import { clockText, currentZone, durationText, lengthText, timeText } from './time';
import { TimeControls } from './time_controls';
import { urlOf, useUrlState, viewTitle } from './url_state';

/** The smallest error of the browser's clock that causes a warning. A smaller error misleads nobody. */
const MIN_ANNOUNCED_OFFSET_MS = 60_000;

export function ClockWarning() {
  const offsetMs = useStore(clockOffsetMs);
  if (Math.abs(offsetMs) < MIN_ANNOUNCED_OFFSET_MS) return null;
  // Add half a minute, because the measured offset is slightly too small. Otherwise an offset of 3 hours,
  // measured as 2 hours and 59 minutes, would be written as 2 hours.
  const length = lengthText(Math.abs(offsetMs) + 30_000);
  const how = `${length} ${offsetMs > 0 ? 'behind' : 'ahead of'}`;
  return <Notes notes={[`This device’s clock is ${how} the node’s. The web UI uses the node’s time.`]} />;
}

const OPEN =
  'This node needs no login, because of insecure: true. Everybody who reaches it can read, write and administer.';

export const OpenWarning = () => (useStore(caller)?.admitsEverybody ? <Notes notes={[OPEN]} /> : null);

function ageText(completeUntilMs: number | undefined): string {
  if (completeUntilMs === undefined) return 'It may lack recent data, and the node can’t tell how much.';
  const age = durationText(Math.max(1_000, nodeNow() - completeUntilMs));
  return `It may be ${age} old, and lack what was stored after ${timeText(completeUntilMs, currentZone())}.`;
}

function LocalCopyNotice({ lacksQuorum, completeUntilMs }: LocalCopy) {
  const cause = lacksQuorum
    ? 'This node can’t reach a majority, so you see its own copy of the data.'
    : 'This node’s copy of the data lags behind, and charts show that copy.';
  return (
    <section class="note warn" aria-label="Age of the data">
      <StatusIcon state="warn" />
      <div>
        <span role="status">{cause}</span> {ageText(completeUntilMs)}{' '}
        {lacksQuorum && <a href={urlOf('runbooks', { page: 'recover' })}>What to do</a>}
      </div>
    </section>
  );
}

/** Says how old the values are while the node doesn't respond, or has only its own copy of the data. */
export function LivenessWarning() {
  const sinceMs = useStore(silentSinceMs);
  const copy = useLocalCopy(!!useStore(caller));
  const [, tick] = useState(0);
  useEffect(() => {
    if (!sinceMs) return;
    const timer = setInterval(() => tick(Date.now()), 1_000);
    return () => clearInterval(timer);
  }, [sinceMs]);
  if (!sinceMs) return copy ? <LocalCopyNotice {...copy} /> : null;
  return (
    <section class="note bad liveness" aria-label="Connection">
      <StatusIcon state="bad" />
      <div>
        <span role="status">
          The node hasn’t responded since {clockText(sinceMs + clockOffsetMs.get(), currentZone())}.
        </span>{' '}
        What is shown is at least {durationText(Math.max(1_000, Date.now() - sinceMs))} old.
      </div>
    </section>
  );
}

/**
 * Warns that alerting has stopped. Every view shows this warning, because people who get no notifications
 * assume that all is well.
 */
export function StoppageWarning() {
  const { data, error } = useContext(AlertCounts);
  if (error || !data?.stoppage) return null;
  return (
    <section class="note bad" aria-label="Alerting" aria-live="polite">
      <StatusIcon state="bad" />
      <div class="sentence">
        {data.stoppage.split('`').map((part, at) => (at % 2 ? <code key={at}>{part}</code> : part))}.
      </div>
    </section>
  );
}

function useTabTitle() {
  const { view } = useUrlState();
  const name = useStore(viewTitle) ?? (view === 'overview' ? '' : ROUTES[view].title);
  const firing = badgeText(useContext(AlertCounts));
  const title = `${firing ? `(${firing}) ` : ''}${name && `${name} – `}Quorate`;
  useEffect(() => {
    document.title = title;
  }, [title]);
}

export function Header() {
  useTabTitle();
  return (
    <header class="top">
      <a class="skip" href="#content">
        Skip to content
      </a>
      <div class="bar">
        <a class="brand" href={urlOf('overview')} aria-label="Quorate, overview">
          <img src="./icon.svg" alt="" width="24" height="24" />
          <span class="wide">Quorate</span>
        </a>
        <Navigation />
        <Account />
      </div>
      <TimeControls />
    </header>
  );
}

const KEYS: [string, string][] = [
  ['/', 'Focus the search or query field'],
  ['?', 'Show this help'],
  ['t', 'Switch between chart and table'],
  ['f', 'Toggle full screen'],
  ['Esc', 'Leave the kiosk mode'],
  ['← →', 'Move the cursor in a chart'],
  ['Shift ← →', 'Select a time range; Enter zooms in'],
  ['Enter, Ctrl Enter', 'In a table: show only this series, hide it'],
  ['↑ ↓ ← →', 'In a trace: select a span, close it, open it'],
  ['+ − z 0', 'In a trace: zoom in, out, to the span, to all; Shift ← → pan'],
  ['↑ ↓ j k', 'In log lines: select a line; Enter opens it, Esc closes it'],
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

function Help() {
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
