// A look at what there is: a small chart of each metric.

import { useMemo } from 'preact/hooks';
import { get } from '../api';
import { Panel } from '../panel';
import { Empty, Placeholder, Problem, Search } from '../parts';
import { change, usePlace } from '../place';
import { LOCAL, useAnswer } from '../query';
import { familyOf, firstQuestion, guessType, quantilesOf, selectorOf } from '../questions';
import { Split, useSplit } from '../split';
import { useTimeRange } from '../time';
import { count, many } from '../units';

const MOST_NAMES = 2_000;
const MOST_LABELS = 20;
const A_PAGE = 12;

type Metadata = Record<string, { type: string; help: string; unit: string }[]>;

const escaped = (text: string) => text.replace(/[.*+?^${}()|[\]\\]/g, '\\$&');

/** Of a histogram, the buckets say all that its sum and its count do. */
function once(names: string[]): string[] {
  const all = new Set(names);
  return names.filter((name) => !/_(count|sum)$/.test(name) || !all.has(`${familyOf(name)}_bucket`));
}

function useNames(job: string, search: string) {
  const parts = [
    job && `job=${JSON.stringify(job)}`,
    search && `__name__=~${JSON.stringify(`(?i).*${escaped(search)}.*`)}`,
  ];
  const match = parts.some(Boolean) ? `{${parts.filter(Boolean).join(', ')}}` : undefined;
  return useAnswer(`names ${match}`, (signal) =>
    get<string[]>('label/__name__/values', { 'match[]': match, limit: MOST_NAMES, ...LOCAL }, { signal }),
  );
}

function Controls({ job }: { job: string }) {
  const { data: jobs = [] } = useAnswer('jobs', (signal) =>
    get<string[]>('label/job/values', { ...LOCAL, limit: 1_000 }, { signal }),
  );
  return (
    <div class="controls">
      <Search param="search" label="Search metrics" />
      <select
        aria-label="Job"
        value={job}
        onChange={(event) => change({ job: event.currentTarget.value || undefined, show: undefined })}
      >
        <option value="">all jobs</option>
        {jobs.map((name) => (
          <option key={name} value={name}>
            {name}
          </option>
        ))}
      </select>
    </div>
  );
}

function Splits({ name, match }: { name: string; match: string }) {
  const { data = [] } = useAnswer(match, (signal) =>
    get<string[]>('labels', { 'match[]': match, limit: MOST_LABELS, ...LOCAL }, { signal }),
  );
  const labels = data.filter((label) => label !== '__name__' && label !== 'le');
  return <Split title={name} labels={labels} by={useSplit(name)} />;
}

function Metric({
  name,
  job,
  about,
}: {
  name: string;
  job: string;
  about: Metadata[string][number] | undefined;
}) {
  const time = useTimeRange();
  const by = useSplit(name);
  const matchers = job ? { job } : {};
  const first = firstQuestion(name, guessType(name, about?.type), matchers, by ? [by] : []);
  const query = by ? first : quantilesOf(first);
  return (
    <Panel title={name} query={query} time={time} with={LOCAL} height={110} quiet={!by && query === first}>
      {about?.help && <p class="help faint">{about.help}</p>}
      <Splits name={name} match={selectorOf(name, matchers)} />
    </Panel>
  );
}

export function MetricsBrowser() {
  const { params } = usePlace();
  const [job, search] = [params.get('job') ?? '', params.get('search') ?? ''];
  const { data, error } = useNames(job, search);
  const { data: metadata = {} } = useAnswer('metadata', (signal) =>
    get<Metadata>('metadata', { limit: 5_000, ...LOCAL }, { signal }),
  );
  const names = useMemo(() => once(data ?? []), [data]);
  const shown = Number(params.get('show') ?? A_PAGE) || A_PAGE;
  return (
    <>
      <h1>Metrics</h1>
      <Controls job={job} />
      {!data && !error && <Placeholder height={240} />}
      {error && <Problem error={error} />}
      {data && names.length === 0 && (
        <Empty>
          {job || search
            ? `No metric is called so${job && ` in the job ${job}`}.`
            : 'No metric is stored yet.'}
        </Empty>
      )}
      {names.length > 0 && (
        <p class="faint">
          {data?.length === MOST_NAMES
            ? `The first ${count(MOST_NAMES)} of more`
            : many(names.length, 'metric')}
          . Counters are shown as rates, histograms as percentiles.
        </p>
      )}
      <div class="panels small">
        {names.slice(0, shown).map((name) => (
          <Metric
            key={name}
            name={name}
            job={job}
            about={(metadata[name] ?? metadata[familyOf(name)])?.[0]}
          />
        ))}
      </div>
      {names.length > shown && (
        <p class="more">
          <button
            type="button"
            onClick={() => change({ show: String(shown + 2 * A_PAGE) }, { replace: true })}
          >
            Show more of {count(names.length)}
          </button>
        </p>
      )}
    </>
  );
}
