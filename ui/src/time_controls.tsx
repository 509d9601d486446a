// The controls for the time range and for refreshing.

import { useEffect, useLayoutEffect, useRef, useState } from 'preact/hooks';
import { repeatRequests } from './api';
import { nodeNow } from './clock';
import { ButtonGroup, IconButton } from './components';
import { isKiosk } from './kiosk';
import { ROUTES } from './routes';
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
import { now, setParams, useUrlState } from './url_state';

const SPANS = ['15m', '1h', '6h', '1d', '7d'];
/** The default refresh interval in kiosk mode, because nobody can refresh a screen on a wall by hand. */
const KIOSK_REFRESH = '1m';
const REFRESHES = ['off', '10s', '30s', '1m', '5m'];

/** Advances the time periodically, except while the tab is hidden or text is selected. */
function useRefresh(everyMs: number) {
  useEffect(() => {
    if (everyMs === 0) return;
    const timer = setInterval(
      () => {
        if (!document.hidden && !getSelection()?.toString()) now.set(nodeNow());
      },
      Math.max(1_000, everyMs),
    );
    return () => clearInterval(timer);
  }, [everyMs]);
}

function TimeField() {
  const time = useTimeRange();
  // Zooming writes UTC times into the URL, and Grafana's links have milliseconds since 1970. Show both kinds
  // in the time zone of the axes.
  const isToday = time.toMs <= nodeNow() && dayText(time.fromMs, time.zone) === dayText(nodeNow(), time.zone);
  const readable = (given: string, ms: number) =>
    !time.isInvalid && /Z$|^[\d.]+$/.test(given) ? (isToday ? clockText : timeText)(ms, time.zone) : given;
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
    const span = spanOf(from, to, nodeNow(), time.zone, viewDefaults.get()?.calendar);
    setInvalid(!span && typed !== text);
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
        aria-invalid={invalid || !!time.isInvalid}
        spellcheck={false}
        onBlur={submit}
      />
      {invalid && (
        <p class="hint" role="alert">
          Try “now-6h to now”, “14:05 to 14:20”, “2026-01-31 to now” or “now-1d/d to now-1d/d”.
        </p>
      )}
    </form>
  );
}

function refreshAll() {
  now.set(nodeNow());
  repeatRequests();
}

export function TimeControls() {
  const { view, params } = useUrlState();
  const time = useTimeRange();
  const defaults = useStore(viewDefaults);
  const refresh =
    params.get('refresh') ??
    defaults?.refresh ??
    ROUTES[view].refresh ??
    (isKiosk(params) ? KIOSK_REFRESH : 'off');
  useRefresh(durationMs(refresh) ?? 0);
  const isPreset = (span: string) => time.from === `now-${span}` && time.to === 'now';
  // A phone has room for one row of controls. The second row starts open if the time range is none of the
  // presets.
  const [opened, setOpened] = useState<boolean>();
  const isOpen = opened ?? !SPANS.some(isPreset);
  if (!useStore(timeControls) || !ROUTES[view].from) return null;
  return (
    <div class={`time ${isOpen ? 'open' : ''}`} role="group" aria-label="Time range">
      <ButtonGroup
        options={SPANS}
        chosen={SPANS.find(isPreset)}
        onChoice={(span) => setParams({ from: `now-${span}`, to: undefined })}
      />
      <IconButton icon="refresh" label="Refresh now" onClick={refreshAll} />
      <span class="narrow">
        <IconButton
          icon="clock"
          label="Other time range"
          pressed={isOpen}
          onClick={() => setOpened(!isOpen)}
        />
      </span>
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
      {time.zone !== 'local' && <span class="faint">{time.zone}</span>}
      {time.to === 'now' && defaults?.delay && <span class="faint">until {defaults.delay} ago</span>}
      {time.isInvalid && (
        <p class="invalid" role="alert">
          This is not a time range, so the last hour is shown.
        </p>
      )}
    </div>
  );
}
