// The Logs view: the lines of a LogQL query, or the chart of a metric query.

import { useMemo, useRef } from 'preact/hooks';
import { nodeNow } from '../clock';
import { Search } from '../components';
import { Expression } from '../expression';
import { logQl } from '../logs/language';
import { isMetricQuery, withSearch } from '../logs/logql';
import type { Sample } from '../logs/top_values';
import { type TimeRange, useTimeRange } from '../time';
import { now, setParams, useUrlState } from '../url_state';
import { Context } from './logs/context';
import { Metrics } from './logs/metrics';
import { hasSubject, Related } from './logs/related';
import { LiveLines, StoredLines } from './logs/results';
import { queryOf } from './logs/state';

function QueryBar({ time, sample }: { time: TimeRange; sample: { current: Sample | undefined } }) {
  const executed = useUrlState().params.get('query') ?? '';
  const latest = useRef({ typed: executed, time });
  latest.current.time = time;
  const language = useMemo(
    () =>
      logQl(() => ({
        span: latest.current.time,
        fields: new Map(
          sample.current?.fields.map(({ name, values }) => [name, values.map(([value]) => value)]),
        ),
      })),
    [],
  );
  const run = () => {
    now.set(nodeNow());
    setParams({ query: latest.current.typed.trim() || undefined });
  };
  const onChange = (text: string) => {
    latest.current.typed = text;
  };
  return (
    <div class="query-bar">
      <Expression value={executed} label="LogQL query" {...{ language, onChange }} onRun={run} />
      <button type="button" class="main" onClick={run}>
        Run
      </button>
    </div>
  );
}

export default function Logs() {
  const { params } = useUrlState();
  const time = useTimeRange();
  const sample = useRef<Sample>(undefined);
  const onSample = (found: Sample) => {
    sample.current = found;
  };
  const typed = queryOf(params);
  const isMetric = isMetricQuery(typed);
  const isLive = params.has('live');
  const Lines = isLive ? LiveLines : StoredLines;
  const [context, stream] = [params.get('context'), params.get('stream')];
  let result = <Lines query={withSearch(typed, params.get('search') ?? '')} {...{ time, onSample }} />;
  if (isMetric) result = <Metrics query={typed} time={time} />;
  if (hasSubject(params)) result = <Related />;
  return (
    <>
      <div class="controls logs-title">
        <h1>Logs</h1>
        {!isMetric && (
          <>
            <Search param="search" label="Search the lines" />
            <button
              type="button"
              aria-pressed={isLive}
              onClick={() => setParams({ live: isLive ? undefined : '1' })}
            >
              <i class="dot" /> Live
            </button>
          </>
        )}
      </div>
      <QueryBar {...{ time, sample }} />
      {result}
      {context && stream && <Context key={context + stream} id={context} stream={stream} />}
    </>
  );
}
