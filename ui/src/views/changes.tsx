// The Changes view: the series that changed around a given time, or together with an expression or an alert.

import type { ComponentChildren } from 'preact';
import { useMemo, useState } from 'preact/hooks';
import { oneLine } from '../analysis/promql';
import { diagnose } from '../analysis/requests';
import type { Params } from '../api';
import { nodeNow } from '../clock';
import { Empty, ErrorMessage, Placeholder } from '../components';
import { LabelList } from '../labels';
import { parseMatchers } from '../matchers';
import { Panel } from '../panel';
import { LOCAL, useRequest } from '../query';
import { HOST_CPU } from '../standard_charts';
import { type TimeRange, timeMs, timeText, useTimeRange } from '../time';
import { setParams, urlOf, useUrlState } from '../url_state';
import { Events } from './changes/events';
import { Answer, Ranking } from './changes/ranking';

const MAX_CHANGES = 30;

function SubjectForm({ atMs, query, time }: { atMs: number | undefined; query: string; time: TimeRange }) {
  const [invalid, setInvalid] = useState(false);
  const submit = (event: SubmitEvent) => {
    event.preventDefault();
    const given = new FormData(event.currentTarget as HTMLFormElement);
    const text = (name: string) => String(given.get(name) ?? '').trim();
    const ms = timeMs(text('at'), nodeNow(), time.zone);
    setInvalid(ms === undefined);
    if (ms !== undefined) setParams({ at: new Date(ms).toISOString(), q: text('q') || undefined });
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
        defaultValue={atMs === undefined ? '' : timeText(atMs, time.zone)}
        placeholder="14:05"
        aria-invalid={invalid}
        required
      />
      <label for="with">with</label>
      <input
        id="with"
        name="q"
        key={query}
        defaultValue={query}
        placeholder="a PromQL query (optional)"
        spellcheck={false}
        autocapitalize="off"
      />
      <button type="submit" class="main">
        Show
      </button>
      {invalid && <p role="alert">Enter a time such as 14:05 or 2026-01-31 14:05.</p>}
    </form>
  );
}

interface FindingsProps {
  /** The parameters of the diagnosis that say what the series are compared with. */
  subject: Params;
  time: TimeRange;
  /** What the user can do after an error. */
  children?: ComponentChildren;
}

function Findings({ subject, time, children }: FindingsProps) {
  const { params } = useUrlState();
  const key = JSON.stringify([subject, params.get('tenant')]);
  const { data, error, loading } = useRequest(key, async (signal) => ({
    key,
    diagnosis: await diagnose({ ...subject, limit: MAX_CHANGES, ...LOCAL }, signal),
  }));
  if (error && !loading) return <ErrorMessage error={error}>{children}</ErrorMessage>;
  if (data?.key !== key) return <Placeholder height={120}>Comparing…</Placeholder>;
  const { diagnosis } = data;
  const atMs = diagnosis.time * 1e3;
  // Only an alert's chart is drawn here, from the diagnosis. For other subjects, `Changes` draws the chart
  // even before there is a diagnosis, because the user picks the time in that chart.
  const query = subject['alert'] && diagnosis.subject?.query;
  // Unless the URL has a time range, the chart shows the range of the diagnosis. In the default range of
  // hours, the step would be too long to show a recent incident.
  const shown = params.has('from')
    ? time
    : { ...time, fromMs: diagnosis.start * 1e3, toMs: diagnosis.end * 1e3 };
  return (
    <div class={`findings ${loading ? 'loading' : ''}`}>
      <Answer diagnosis={diagnosis} />
      {query && (
        <Panel title="The alert’s series" id="query" query={query} time={shown} with={LOCAL} markMs={atMs} />
      )}
      <Ranking diagnosis={diagnosis} zone={time.zone} />
      <Events atMs={atMs} zone={time.zone} />
    </div>
  );
}

/**
 * `alert` is a name or a selector. `atMs` is the time when the alert became active, so a shared link still
 * works after the alert has resolved.
 */
function OfAlert({ alert, atMs, time }: { alert: string; atMs: number | undefined; time: TimeRange }) {
  const matchers = alert.startsWith('{') ? parseMatchers(alert) : undefined;
  const exact = matchers?.every(({ isEqual, isRegex }) => isEqual && !isRegex) ? matchers : [];
  const { alertname, ...labels } = Object.fromEntries(exact.map(({ name, value }) => [name, value]));
  return (
    <>
      <header class="diagnosed">
        <p>
          <a href={urlOf('alerts')}>← All alerts</a>
        </p>
        <h1>
          What changed with <bdi>{alertname ?? alert}</bdi>
        </h1>
        {alertname && Object.keys(labels).length > 0 && <LabelList labels={labels} />}
      </header>
      <Findings subject={{ alert }} time={time}>
        {atMs !== undefined && (
          <button type="button" onClick={() => setParams({ alert: undefined })}>
            Show what changed at {timeText(atMs, time.zone)}
          </button>
        )}
      </Findings>
    </>
  );
}

export default function Changes() {
  const { params } = useUrlState();
  const time = useTimeRange();
  const [at, alert, query] = [params.get('at'), params.get('alert'), oneLine(params.get('q') ?? '')];
  const atMs = useMemo(() => (at ? timeMs(at, nodeNow(), time.zone) : undefined), [at, time.zone]);
  if (alert) return <OfAlert alert={alert} atMs={atMs} time={time} />;
  const pick = (ms: number) => setParams({ at: new Date(Math.round(ms / 1e3) * 1e3).toISOString() });
  const drawn = query
    ? { title: query, id: 'query', query }
    : {
        title: 'CPU of all hosts',
        query: HOST_CPU,
        unit: 'ratio' as const,
        empty: 'No host CPU metrics in this time range. Enter a time above.',
      };
  return (
    <>
      <SubjectForm {...{ atMs, query, time }} />
      <Panel
        key={query}
        {...drawn}
        time={time}
        with={LOCAL}
        onPick={pick}
        {...(atMs === undefined ? {} : { markMs: atMs })}
      />
      {atMs === undefined ? (
        <Empty>Enter a time, or click in the chart.</Empty>
      ) : (
        <Findings subject={{ query: query || undefined, time: atMs / 1e3 }} time={time} />
      )}
    </>
  );
}
