// What changed at 14:05? Compares what was before a moment with what came after it.

import { useMemo, useState } from 'preact/hooks';
import { Sparkline } from '../chart';
import { HOST_CPU } from '../dashboards';
import { compare, type Difference, eventsAround } from '../differences';
import { Panel } from '../panel';
import { Empty, Placeholder, Problem, Sign } from '../parts';
import { addressOf, change, usePlace } from '../place';
import { LOCAL, useAnswer } from '../query';
import { clockText, type TimeRange, timeMs, timeText, useTimeRange } from '../time';
import { show } from '../units';

const AROUND_MS = 10 * 60e3;

function Moment({ atMs, time }: { atMs: number | undefined; time: TimeRange }) {
  const [wrong, setWrong] = useState(false);
  const submit = (event: SubmitEvent) => {
    event.preventDefault();
    const text = String(new FormData(event.currentTarget as HTMLFormElement).get('at') ?? '');
    const ms = timeMs(text, Date.now(), time.utc);
    setWrong(ms === undefined);
    if (ms !== undefined) change({ at: new Date(ms).toISOString() });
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
        aria-invalid={wrong}
        required
      />
      <button type="submit" class="main">
        Show
      </button>
      {wrong && <p role="alert">Write a time like 14:05 or 2026-01-31 14:05.</p>}
    </form>
  );
}

function Found({ difference, utc }: { difference: Difference; utc: boolean }) {
  const { name, title, before, after, unit, line, link } = difference;
  const up = after > before;
  return (
    <li>
      <a href={addressOf('hosts', link)}>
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
          {show(before, unit)} <span aria-hidden="true">→</span>
          <span class="unseen">to</span> <b>{show(after, unit)}</b>
        </span>
      </a>
    </li>
  );
}

function Findings({ atMs, time }: { atMs: number; time: TimeRange }) {
  const span = { fromMs: atMs - AROUND_MS, toMs: Math.min(Date.now(), atMs + AROUND_MS) };
  const events = useAnswer(`events ${atMs}`, (signal) => eventsAround(atMs, AROUND_MS, signal));
  const found = useAnswer(`differences ${atMs}`, (signal) => compare(atMs, span, signal));
  const error = events.error ?? found.error;
  if (error) return <Problem error={error} />;
  if (!events.data || !found.data) return <Placeholder height={120}>Comparing…</Placeholder>;
  const around = `the ten minutes before and after ${clockText(atMs, time.utc)}`;
  return (
    <>
      {events.data.length > 0 && (
        <section class="sheet">
          <h2>What happened</h2>
          <ul class="events">
            {events.data.map(({ state, text }) => (
              <li key={text}>
                <Sign state={state} />
                <bdi>{text}</bdi>
              </li>
            ))}
          </ul>
        </section>
      )}
      <section class="sheet">
        <h2>What looks different</h2>
        {found.data.length === 0 ? (
          <Empty>Nothing stands out between {around}.</Empty>
        ) : (
          <>
            <p class="faint">Mean values of {around}, the largest change first.</p>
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

export function Changes() {
  const { params } = usePlace();
  const time = useTimeRange();
  const at = params.get('at');
  const atMs = useMemo(() => (at ? timeMs(at, Date.now(), time.utc) : undefined), [at, time.utc]);
  const pick = (ms: number) => change({ at: new Date(Math.round(ms / 1e3) * 1e3).toISOString() });
  return (
    <>
      <Moment atMs={atMs} time={time} />
      <Panel
        title="CPU of all hosts"
        query={HOST_CPU}
        empty="No host sent its CPU in this time. Type the moment above."
        unit="ratio"
        time={time}
        with={LOCAL}
        height={200}
        onPick={pick}
        {...(atMs === undefined ? {} : { markMs: atMs })}
      />
      {atMs === undefined ? (
        <Empty>Choose a moment, by typing it or by a click into the chart.</Empty>
      ) : (
        <Findings atMs={atMs} time={time} />
      )}
    </>
  );
}
