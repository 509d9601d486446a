// The Metrics view: a small chart for each metric.

import { useMemo } from 'preact/hooks';
import { get } from '../api';
import { Empty, ErrorMessage, Placeholder, Search } from '../components';
import { defaultQuery, familyOf, guessType, quantilesOf, selectorOf } from '../default_query';
import type { Metadata as MetricMetadata } from '../openapi';
import { Panel } from '../panel';
import { LOCAL, useRequest } from '../query';
import { Split, useSplit } from '../split';
import { useTimeRange } from '../time';
import { count, plural } from '../units';
import { setParams, useUrlState } from '../url_state';

const MAX_NAMES = 2_000;
const MAX_LABELS = 20;
/** Only the charts in sight are queried. */
const PAGE_SIZE = 48;

type Metadata = Record<string, MetricMetadata[]>;

const escaped = (text: string) => text.replace(/[.*+?^${}()|[\]\\]/g, '\\$&');

/** Drops the `_sum` and `_count` series of histograms, whose buckets are charted instead. */
function once(names: string[]): string[] {
  const all = new Set(names);
  return names.filter((name) => !/_(count|sum)$/.test(name) || !all.has(`${familyOf(name)}_bucket`));
}

/**
 * A sort key that puts the `ALERTS` metrics last. They would come first by name, but say nothing about the
 * user's systems.
 */
const isOfRuler = (name: string) => Number(/^ALERTS(_FOR_STATE)?$/.test(name));

function useNames(job: string, search: string) {
  const parts = [
    job && `job=${JSON.stringify(job)}`,
    search && `__name__=~${JSON.stringify(`(?i).*${escaped(search)}.*`)}`,
  ];
  const match = parts.some(Boolean) ? `{${parts.filter(Boolean).join(', ')}}` : undefined;
  return useRequest(`names ${match}`, (signal) =>
    get<string[]>('label/__name__/values', { 'match[]': match, limit: MAX_NAMES, ...LOCAL }, { signal }),
  );
}

function Controls({ job }: { job: string }) {
  const { data: jobs = [] } = useRequest('jobs', (signal) =>
    get<string[]>('label/job/values', { ...LOCAL, limit: 1_000 }, { signal }),
  );
  return (
    <div class="controls">
      <Search param="search" label="Search metrics" />
      <select
        aria-label="Job"
        value={job}
        onChange={(event) => setParams({ job: event.currentTarget.value || undefined, show: undefined })}
      >
        <option value="">All jobs</option>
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
  const { data = [] } = useRequest(match, (signal) =>
    get<string[]>('labels', { 'match[]': match, limit: MAX_LABELS, ...LOCAL }, { signal }),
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
  const first = defaultQuery(name, guessType(name, about?.type), matchers, by ? [by] : []);
  const query = by ? first : quantilesOf(first);
  return (
    <Panel title={name} query={query} time={time} with={LOCAL} height={110} noLegend={!by && query === first}>
      {about?.help && <p class="help faint">{about.help}</p>}
      <Splits name={name} match={selectorOf(name, matchers)} />
    </Panel>
  );
}

export default function MetricsBrowser() {
  const { params } = useUrlState();
  const [job, search] = [params.get('job') ?? '', params.get('search') ?? ''];
  const { data, error } = useNames(job, search);
  const { data: metadata = {} } = useRequest('metadata', (signal) =>
    get<Metadata>('metadata', { limit: 5_000, ...LOCAL }, { signal }),
  );
  const names = useMemo(() => once(data ?? []).sort((a, b) => isOfRuler(a) - isOfRuler(b)), [data]);
  const shown = Number(params.get('show') ?? PAGE_SIZE) || PAGE_SIZE;
  return (
    <>
      <h1>Metrics</h1>
      <Controls job={job} />
      {!data && !error && <Placeholder height={240} />}
      {error && <ErrorMessage error={error} />}
      {data && names.length === 0 && (
        <Empty>
          {job || search ? `No metrics match${job && ` in job ${job}`}.` : 'No metrics are stored yet.'}
        </Empty>
      )}
      {names.length > 0 && (
        <p class="faint">
          {data?.length === MAX_NAMES
            ? `Showing the first ${count(MAX_NAMES)} metrics`
            : plural(names.length, 'metric')}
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
            onClick={() => setParams({ show: String(shown + PAGE_SIZE) }, { replace: true })}
          >
            Show more ({count(names.length)} in total)
          </button>
        </p>
      )}
    </>
  );
}
