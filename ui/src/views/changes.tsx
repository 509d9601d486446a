// The Changes view: compares the minutes before and after a point in time.

import { useMemo, useState } from 'preact/hooks';
import { compare, type Difference, eventsAround } from '../change_detection';
import { Sparkline } from '../chart';
import { Empty, ErrorMessage, Placeholder, StatusIcon } from '../components';
import { HOST_CPU } from '../dashboards';
import { Panel } from '../panel';
import { LOCAL, useRequest } from '../query';
import { clockText, type TimeRange, timeMs, timeText, useTimeRange } from '../time';
import { formatValue } from '../units';
import { setParams, urlOf, useUrlState } from '../url_state';

const AROUND_MS = 10 * 60e3;

function TimeForm({ atMs, time }: { atMs: number | undefined; time: TimeRange }) {
  const [invalid, setInvalid] = useState(false);
  const submit = (event: SubmitEvent) => {
    event.preventDefault();
    const text = String(new FormData(event.currentTarget as HTMLFormElement).get('at') ?? '');
    const ms = timeMs(text, Date.now(), time.utc);
    setInvalid(ms === undefined);
    if (ms !== undefined) setParams({ at: new Date(ms).toISOString() });
  };
  return (
    <form class="moment" onSubmit={submit}>
      <h1>
        <label for="at">What changed at</label>
      </h1>
      <input
        id="at"
        name="at"
        data-search
        key={atMs}
        defaultValue={atMs === undefined ? '' : timeText(atMs, time.utc)}
        placeholder="14:05"
        aria-invalid={invalid}
        required
      />
      <button type="submit" class="main">
        Show
      </button>
      {invalid && <p role="alert">Enter a time such as 14:05 or 2026-01-31 14:05.</p>}
    </form>
  );
}

function Found({ difference, utc }: { difference: Difference; utc: boolean }) {
  const { name, title, before, after, unit, line, link } = difference;
  const up = after > before;
  return (
    <li>
      <a href={urlOf('hosts', link)}>
        <span class="what">
          <b>
            <bdi>{name}</bdi>
          </b>
          <span>
            {title} {up ? 'rose' : 'fell'}
          </span>
        </span>
        <Sparkline
          values={line.values}
          label={`${title} around ${utc ? 'that time, in UTC' : 'that time'}`}
        />
        <span class="from-to">
          {formatValue(before, unit)} <span aria-hidden="true">→</span>
          <span class="unseen">to</span> <b>{formatValue(after, unit)}</b>
        </span>
      </a>
    </li>
  );
}

function Findings({ atMs, time }: { atMs: number; time: TimeRange }) {
  const span = { fromMs: atMs - AROUND_MS, toMs: Math.min(Date.now(), atMs + AROUND_MS) };
  const events = useRequest(`events ${atMs}`, (signal) => eventsAround(atMs, AROUND_MS, signal));
  const found = useRequest(`differences ${atMs}`, (signal) => compare(atMs, span, signal));
  const error = events.error ?? found.error;
  if (error) return <ErrorMessage error={error} />;
  if (!events.data || !found.data) return <Placeholder height={120}>Comparing…</Placeholder>;
  const around = `the ten minutes before and after ${clockText(atMs, time.utc)}`;
  return (
    <>
      {events.data.length > 0 && (
        <section class="sheet">
          <h2>Events</h2>
          <ul class="events">
            {events.data.map(({ state, text }) => (
              <li key={text}>
                <StatusIcon state={state} />
                <bdi>{text}</bdi>
              </li>
            ))}
          </ul>
        </section>
      )}
      <section class="sheet">
        <h2>Largest changes</h2>
        {found.data.length === 0 ? (
          <Empty>No significant changes between {around}.</Empty>
        ) : (
          <>
            <p class="faint">Mean values of {around}.</p>
            <ul class="differences">
              {found.data.map((difference) => (
                <Found
                  key={`${difference.title} ${difference.name}`}
                  difference={difference}
                  utc={time.utc}
                />
              ))}
            </ul>
          </>
        )}
      </section>
    </>
  );
}

export default function Changes() {
  const { params } = useUrlState();
  const time = useTimeRange();
  const at = params.get('at');
  const atMs = useMemo(() => (at ? timeMs(at, Date.now(), time.utc) : undefined), [at, time.utc]);
  const pick = (ms: number) => setParams({ at: new Date(Math.round(ms / 1e3) * 1e3).toISOString() });
  return (
    <>
      <TimeForm atMs={atMs} time={time} />
      <Panel
        title="CPU of all hosts"
        query={HOST_CPU}
        empty="No host CPU metrics in this time range. Enter a time above."
        unit="ratio"
        time={time}
        with={LOCAL}
        height={200}
        onPick={pick}
        {...(atMs === undefined ? {} : { markMs: atMs })}
      />
      {atMs === undefined ? (
        <Empty>Enter a time, or click in the chart.</Empty>
      ) : (
        <Findings atMs={atMs} time={time} />
      )}
    </>
  );
}
