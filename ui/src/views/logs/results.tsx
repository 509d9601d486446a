// The lines of a log query: those of a time range, or those that arrive.

import type { ComponentChildren } from 'preact';
import { useLayoutEffect, useMemo, useRef, useState } from 'preact/hooks';
import { ApiError } from '../../api';
import { ButtonGroup, ErrorMessage, Notes, Placeholder, StatusIcon, Toggle } from '../../components';
import { highlightsOf } from '../../logs/highlights';
import { LineList, type LineListProps } from '../../logs/line_list';
import type { Line } from '../../logs/lines';
import { ALL_LINES } from '../../logs/logql';
import { MAX_SAMPLED_LINES, type Sample, sampleOf } from '../../logs/top_values';
import { clockText, type TimeRange, timeControls } from '../../time';
import { count, plural } from '../../units';
import { setParams, useUrlState } from '../../url_state';
import { Export } from './export';
import { FieldList } from './field_list';
import { Histogram } from './histogram';
import { NoLines } from './no_lines';
import { type PagedLines, usePagedLines } from './paging';
import { Patterns } from './patterns';
import { QueryError } from './query_error';
import { filterBy, optionsOf, orderOf, showContext } from './state';
import { MAX_TAIL_LINES, useTail } from './tail';

/** The fields of a tail are read again this often. */
const SAMPLE_EVERY_MS = 3_000;

export interface ResultsProps {
  /** The query, including the filters of the search field. */
  query: string;
  time: TimeRange;
  /** Gets the fields of the lines, for the editor's completions. */
  onSample: (sample: Sample) => void;
}

/** Reads the fields of the lines whenever `version` changes. */
function useSample(lines: Line[] | undefined, version: unknown[], onSample: ResultsProps['onSample']) {
  const sample = useMemo(() => sampleOf(lines ?? []), version);
  useLayoutEffect(() => onSample(sample), [sample]);
  return sample;
}

function Options({ children }: { children: ComponentChildren }) {
  const hasLabels = !useUrlState().params.has('nolabels');
  return (
    <div class="line-options">
      <Toggle param="wrap">Wrap</Toggle>
      <label class="toggle">
        <input
          type="checkbox"
          checked={hasLabels}
          onChange={() => setParams({ nolabels: hasLabels ? '1' : undefined })}
        />
        Labels
      </label>
      <Toggle param="json">Indent JSON</Toggle>
      {children}
    </div>
  );
}

function Lines({
  query,
  ...list
}: { query: string } & Pick<LineListProps, 'lines' | 'zone' | 'onNearEnd' | 'footer'>) {
  const highlights = useMemo(() => highlightsOf(query), [query]);
  const options = optionsOf(useUrlState().params);
  return (
    <LineList
      {...list}
      {...options}
      highlights={highlights}
      label="Lines"
      onFilter={filterBy}
      onContext={showContext}
    />
  );
}

function ListEnd({ paged: { rest, lines = [], loadMore } }: { paged: PagedLines }) {
  if (rest instanceof ApiError)
    return (
      <ErrorMessage error={rest}>
        <button type="button" onClick={() => loadMore()}>
          Try again
        </button>
      </ErrorMessage>
    );
  const texts = {
    nothing: 'No more lines in this time range.',
    more: 'Loading more lines…',
    loading: 'Loading more lines…',
    'beyond the limit': `This view holds no more than these ${count(lines.length)} lines. Narrow the query or the time range to see others.`,
  };
  return <p class="list-end faint">{texts[rest]}</p>;
}

/** Returns a number that increases whenever `value` changes. */
function useVersion(value: unknown): number {
  const last = useRef({ value, version: 0 });
  if (last.current.value !== value) last.current = { value, version: last.current.version + 1 };
  return last.current.version;
}

export function StoredLines({ query, time, onSample }: ResultsProps) {
  const { params } = useUrlState();
  const order = orderOf(params);
  const paged = usePagedLines(JSON.stringify([query, time.fromMs, time.toMs, order]), {
    query,
    span: time,
    order,
  });
  const { lines, result, error, loading, rest } = paged;
  const sample = useSample(lines, [result, Math.min(lines?.length ?? 0, MAX_SAMPLED_LINES)], onSample);
  // Each result starts at its top, with all lines closed.
  const version = useVersion(result);
  const isWhole = rest === 'nothing' && sample.lines === lines?.length;
  const all = useMemo(() => (rest === 'nothing' ? lines : undefined), [result]);
  const isPatterns = params.get('tab') === 'patterns';
  if (!lines) return error ? <QueryError {...{ error, query }} /> : <Placeholder height={420} />;
  if (lines.length === 0 && !error)
    return (
      <div class={loading ? 'loading' : ''}>
        <NoLines isFiltered={query !== ALL_LINES} />
      </div>
    );
  return (
    <>
      {error && <QueryError {...{ error, query }} />}
      <Notes notes={paged.warnings} />
      <div class={`log-results ${loading ? 'loading' : ''}`}>
        <FieldList {...{ query, sample }} span={isWhole ? undefined : time} isLoading={loading} />
        <section class="sheet log-lines" aria-label="Result">
          <Histogram {...{ query, time, all }} isWaiting={loading} />
          <div class="controls">
            <ButtonGroup
              options={['Lines', 'Patterns']}
              chosen={isPatterns ? 'Patterns' : 'Lines'}
              onChoice={(tab) => setParams({ tab: tab === 'Lines' ? undefined : 'patterns' })}
            />
            {!isPatterns && (
              <>
                <span class="faint loaded wide" role="status">
                  {rest === 'nothing' ? plural(lines.length, 'line') : `${count(lines.length)} loaded`}
                </span>
                <Options>
                  <select
                    aria-label="Order"
                    value={params.get('order') === 'oldest' ? 'oldest' : ''}
                    onChange={(event) => setParams({ order: event.currentTarget.value || undefined })}
                  >
                    <option value="">Newest first</option>
                    <option value="oldest">Oldest first</option>
                  </select>
                  <Export {...{ lines, paged }} />
                </Options>
              </>
            )}
          </div>
          {isPatterns ? (
            <Patterns query={query} span={time} />
          ) : (
            <Lines
              key={version}
              {...{ query, lines }}
              zone={time.zone}
              onNearEnd={() => rest === 'more' && paged.loadMore()}
              footer={<ListEnd paged={paged} />}
            />
          )}
        </section>
      </div>
    </>
  );
}

export function LiveLines({ query, time: { zone }, onSample }: ResultsProps) {
  const [isPaused, setPaused] = useState(false);
  const { lines, gap, refused, error } = useTail(query, isPaused);
  const sample = useSample(
    lines,
    [query, !lines?.length, Math.floor(performance.now() / SAMPLE_EVERY_MS)],
    onSample,
  );
  useLayoutEffect(() => {
    timeControls.set(false);
    return () => timeControls.set(true);
  }, []);
  if (refused) return <QueryError error={refused} query={query} />;
  if (!lines) return error ? <ErrorMessage error={error} /> : <Placeholder height={420} />;
  const state = isPaused ? 'unknown' : error ? 'warn' : 'good';
  const states = {
    unknown: 'Paused',
    warn: 'Interrupted. It will go on where it stopped.',
    good: 'Following',
  };
  return (
    <>
      {error && <ErrorMessage error={error} />}
      <Notes notes={gap ? [`Lines before ${clockText(gap.atMs, zone)} were skipped: ${gap.reason}.`] : []} />
      <div class="log-results live">
        <FieldList {...{ query, sample }} span={undefined} isLoading={false} />
        <section class="sheet log-lines" aria-label="Result">
          <div class="controls">
            <button type="button" onClick={() => setPaused(!isPaused)}>
              {isPaused ? 'Resume' : 'Pause'}
            </button>
            <span role="status">
              <StatusIcon state={state} /> {states[state]}
            </span>
            <span class="faint loaded">
              {lines.length === MAX_TAIL_LINES && 'the last '}
              {plural(lines.length, 'line')}
            </span>
            <Options>
              <Export lines={lines} />
            </Options>
          </div>
          <Lines
            {...{ query, lines, zone }}
            footer={lines.length === 0 && <p class="list-end faint">Waiting for lines…</p>}
          />
        </section>
      </div>
    </>
  );
}
