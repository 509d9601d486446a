// The Targets view: what the cluster scrapes, and why a scrape fails.

import { useMemo } from 'preact/hooks';
import type { Labels } from '../api';
import { Empty, ErrorMessage, Notes, Placeholder, Search, type State, StatusIcon } from '../components';
import { selectorOf } from '../default_query';
import { LabelList } from '../labels';
import type { DroppedTarget, Target } from '../openapi';
import { useApi } from '../status/load';
import { Ago, Flag, Fold, nameOptions, Paged, Problem, Select, Tabs, Verdict } from '../status/parts';
import { count, formatValue, plural } from '../units';
import { urlOf, useUrlState } from '../url_state';
import {
  activeOf,
  type Counts,
  filtered,
  type Pool,
  poolsOf,
  type TargetsResponse,
  totalOf,
} from './targets/pools';

const POOLS_PER_PAGE = 50;
const TARGETS_PER_PAGE = 10;
/** At most this many pools are open at first. */
const MAX_OPEN = 5;
const FILTERS = { down: 'Down', up: 'Up', unknown: 'Not scraped yet', dropped: 'Dropped' };

const STATES: Record<Target['health'], State> = { down: 'bad', unknown: 'unknown', up: 'good' };

function Discovered({ labels }: { labels: Labels }) {
  return (
    <ul class="discovered">
      {Object.entries(labels).map(([name, value]) => (
        <li key={name}>
          <span class="faint">{name}=</span>
          <bdi>{value}</bdi>
        </li>
      ))}
    </ul>
  );
}

function TargetDetails({ target }: { target: Target }) {
  const explore = (...metrics: string[]) =>
    urlOf('explore', { q: metrics.map((metric) => selectorOf(metric, target.labels)) });
  return (
    <dl class="particulars">
      <dt>Explore</dt>
      <dd class="links">
        <a href={explore('up')}>When it was up</a>
        <a href={explore('scrape_duration_seconds', 'scrape_samples_scraped')}>
          Duration and size of its scrapes
        </a>
      </dd>
      <dt>URL</dt>
      <dd>{target.scrapeUrl}</dd>
      <dt>Scraped</dt>
      <dd>
        every {target.scrapeInterval}, with a timeout of {target.scrapeTimeout}
        {target.node !== null && `, by node ${target.node}`}
      </dd>
      <dt>Labels</dt>
      <dd>
        <Discovered labels={target.labels} />
      </dd>
      <dt>Discovered labels</dt>
      <dd>
        <Discovered labels={target.discoveredLabels} />
      </dd>
    </dl>
  );
}

function TargetRow({ target, nowMs }: { target: Target; nowMs: number }) {
  const { health, lastError, scrapePool } = target;
  const { instance, job, ...others } = target.labels;
  const labels = job === undefined || job === scrapePool ? others : { job, ...others };
  const summary = (
    <>
      <StatusIcon state={health === 'up' && lastError ? 'warn' : STATES[health]} label={health} />
      <span class="what">
        <b>
          <bdi>{instance ?? target.scrapeUrl}</bdi>
        </b>
        {health === 'down' && <Flag state="bad">down</Flag>}
        {Object.keys(labels).length > 0 && <LabelList labels={labels} max={60} />}
      </span>
      <span class="when">
        {health === 'unknown' ? (
          'not scraped yet'
        ) : (
          <>
            <Ago time={target.lastScrape} nowMs={nowMs} />, took{' '}
            {formatValue(target.lastScrapeDuration, 'seconds')}
          </>
        )}
      </span>
    </>
  );
  return (
    <li>
      <Fold summary={summary} content={() => <TargetDetails target={target} />} />
      {lastError && <Problem>{lastError}</Problem>}
    </li>
  );
}

function Dropped({ pool: { dropped, counts }, isSearched }: { pool: Pool; isSearched: boolean }) {
  const row = ({ discoveredLabels }: DroppedTarget, at: number) => (
    <li key={at}>
      <Fold
        summary={<bdi class="what">{discoveredLabels['__address__'] ?? 'no address'}</bdi>}
        content={() => <Discovered labels={discoveredLabels} />}
      />
    </li>
  );
  return (
    <>
      <p class="help faint">
        Relabelling dropped {plural(counts.dropped, 'target')}.
        {!isSearched &&
          dropped.length < counts.dropped &&
          ` The labels of ${count(dropped.length)} are kept.`}
      </p>
      <Paged class="entries" items={dropped} size={TARGETS_PER_PAGE} what="dropped targets" render={row} />
    </>
  );
}

const stateOf = ({ down, erring, up }: Counts): State =>
  down > 0 ? 'bad' : erring > 0 ? 'warn' : up > 0 ? 'good' : 'unknown';

interface PoolProps {
  pool: Pool;
  nowMs: number;
  open: boolean;
  health: string;
  search: string;
}

function PoolSection({ pool, nowMs, open, health, search }: PoolProps) {
  const { name, counts, targets, dropped } = pool;
  const summary = (
    <>
      <StatusIcon state={stateOf(counts)} />
      <span class="what">
        <h2>{name}</h2>
        {counts.down > 0 && <Flag state="bad">{count(counts.down)} down</Flag>}
        {counts.erring > 0 && <Flag state="warn">{count(counts.erring)} with errors</Flag>}
      </span>
      <span class="when">
        {activeOf(counts) === 0 ? 'no targets' : `${count(counts.up)} of ${count(activeOf(counts))} up`}
        {counts.dropped > 0 && `, ${count(counts.dropped)} dropped`}
      </span>
    </>
  );
  // The key combines the URL and the labels, because two targets may share one of them, but not both.
  const row = (target: Target) => (
    <TargetRow key={JSON.stringify([target.scrapeUrl, target.labels])} {...{ target, nowMs }} />
  );
  const listDropped = () => <Dropped pool={pool} isSearched={!!search} />;
  const hasDropped = search ? dropped.length > 0 : counts.dropped > 0 && (!health || health === 'dropped');
  const content = () => (
    <>
      <Paged class="entries" items={targets} size={TARGETS_PER_PAGE} what="targets" render={row} />
      {hasDropped &&
        (targets.length === 0 ? (
          listDropped()
        ) : (
          <Fold class="aside" summary="Dropped targets" content={listDropped} />
        ))}
      {targets.length === 0 && !hasDropped && <p class="help faint">Discovery has found no targets.</p>}
    </>
  );
  return (
    <li>
      <Fold {...{ summary, open, content }} />
    </li>
  );
}

function sentenceOf(total: Counts): string {
  const { down, up, erring, unknown } = total;
  const all = plural(activeOf(total), 'target');
  if (activeOf(total) === 0) return 'There are no targets.';
  const is = (number: number) => `${count(number)} of ${all} ${number === 1 ? 'is' : 'are'}`;
  const more = [
    erring > 0 && ` ${count(erring)} ${erring === 1 ? 'is' : 'are'} up with errors.`,
    unknown > 0 && ` ${count(unknown)} not scraped yet.`,
  ];
  return `${down > 0 ? `${is(down)} down` : `${is(up)} up`}.${more.filter(Boolean).join('')}`;
}

function Pools({ response, nowMs }: { response: TargetsResponse; nowMs: number }) {
  const { params } = useUrlState();
  const [name, search] = [params.get('pool') ?? '', params.get('search') ?? ''];
  const health = Object.keys(FILTERS).find((one) => one === params.get('health')) ?? '';
  const all = useMemo(() => poolsOf(response), [response]);
  const chosen = useMemo(() => all.filter((pool) => !name || pool.name === name), [all, name]);
  const shown = useMemo(() => filtered(chosen, health, search), [chosen, health, search]);
  const total = totalOf(chosen);
  if (all.length === 0) {
    return (
      <Empty>
        This tenant has no scrape jobs. Add them with <code>quorate scrape apply prometheus.yml</code>.
        Targets that another server scrapes are not listed here, but{' '}
        <a href={urlOf('explore', { q: 'up' })}>their series</a> show whether they are up.
      </Empty>
    );
  }
  const names = all.map((pool) => pool.name);
  const tabs = (Object.entries(FILTERS) as [keyof typeof FILTERS, string][])
    .filter(([key]) => total[key] > 0 || key === 'down' || key === health)
    .map(([key, title]) => [key, `${title} ${count(total[key])}`]);
  const section = (pool: Pool, at: number) => {
    const isWanted =
      shown.length <= MAX_OPEN || !!health || !!search || pool.counts.down + pool.counts.erring > 0;
    return (
      <PoolSection key={pool.name} open={at < MAX_OPEN && isWanted} {...{ pool, nowMs, health, search }} />
    );
  };
  return (
    <>
      <Verdict state={stateOf(total)}>{sentenceOf(total)}</Verdict>
      <div class="controls">
        <Search param="search" label="Search targets" />
        <Select param="pool" label="Pool" options={nameOptions('All pools', names)} />
        <Tabs param="health" current={health} titles={{ '': 'All', ...Object.fromEntries(tabs) }} />
      </div>
      {shown.length === 0 ? (
        <Empty>No targets match these filters.</Empty>
      ) : (
        <Paged
          key={JSON.stringify([name, health, search])}
          class="sections"
          items={shown}
          size={POOLS_PER_PAGE}
          what="pools"
          render={section}
        />
      )}
    </>
  );
}

export default function Targets() {
  const { data, error } = useApi<TargetsResponse>('targets');
  return (
    <>
      <h1>Targets</h1>
      {error && <ErrorMessage error={error} />}
      {!data && !error && <Placeholder height={240} />}
      <Notes notes={data?.warnings ?? []} />
      {data && <Pools response={data.data} nowMs={data.nowMs} />}
    </>
  );
}
