// The top of the overview: one sentence on what needs attention, and a tile for each thing that was checked.

import { useContext } from 'preact/hooks';
import { AlertCounts, type Counts, failingReceiversOf, firingState, firingText } from '../../alert_counts';
import { get } from '../../api';
import { nodeNow } from '../../clock';
import type { Health } from '../../cluster';
import { type State, StatusIcon } from '../../components';
import { Lazy } from '../../lazy';
import type { ScrapePools } from '../../openapi';
import { usePolled } from '../../polling';
import { type Loaded, query } from '../../query';
import { fetchSilentHosts, hostSeries } from '../../silent_hosts';
import { count, plural } from '../../units';
import { urlOf } from '../../url_state';

const POLL_TARGETS_MS = 15_000;
/** Silent hosts are polled seldom, because finding them reads a day of samples. */
const POLL_HOSTS_MS = 60_000;

interface Finding {
  state: State;
  /** A few words for the tile. */
  value: string;
  /** A sentence that describes the problem, if there is one. */
  problem?: string;
}

interface Check extends Finding {
  title: string;
  href: string;
  isLoading?: boolean;
  /** The reason why the check could not be made. */
  error?: string;
}

/**
 * Builds a check from the result of a request. An error replaces an earlier result, which may no longer be
 * true.
 */
function check<T>(
  title: string,
  href: string,
  { data, error }: Loaded<T>,
  judge: (data: T) => Finding,
): Check {
  if (error) return { title, href, state: 'warn', value: 'unknown', error: error.message };
  return { title, href, ...(data ? judge(data) : { state: 'unknown', value: '…', isLoading: true }) };
}

/** Returns the finding that `failed` out of `all` things are in a bad state. `word` names that state. */
function share(
  failed: number,
  all: number,
  thing: string,
  word: string,
  good: string,
  state: State,
): Finding {
  if (failed === 0)
    return all > 0 ? { state: 'good', value: `${count(all)} ${good}` } : { state: 'unknown', value: 'none' };
  const problem = `${plural(failed, `${thing} is`, `${thing}s are`)} ${word}.`;
  return { state, value: `${count(failed)} ${word}`, problem };
}

const UNKNOWN: Finding = { state: 'warn', value: 'unknown' };

function judgeAlerts(counts: Counts): Finding {
  if (counts.firing === 0) return counts.stoppage ? UNKNOWN : { state: 'good', value: 'none firing' };
  const value = counts.severities.map(({ severity, firing }) => `${count(firing)} ${severity || 'other'}`);
  return { state: firingState(counts), value: value.join(', '), problem: firingText(counts) };
}

function judgeReceivers(counts: Counts): Finding {
  const failing = failingReceiversOf(counts);
  if (failing === 0) return counts.stoppage ? UNKNOWN : { state: 'good', value: 'none failing' };
  return share(failing, failing, 'receiver', 'failing', '', 'bad');
}

function judgeRules({ rules, failingRules, lateRules, newRules, stoppage }: Counts): Finding {
  if (stoppage) return { state: 'bad', value: 'not evaluated', problem: 'Rules are not being evaluated.' };
  if (failingRules > 0) return share(failingRules, rules, 'rule', 'failing', '', 'bad');
  if (rules > 0 && newRules === rules) return { state: 'unknown', value: 'not evaluated yet' };
  return share(lateRules, rules - newRules, 'rule', 'overdue', 'healthy', 'warn');
}

/** `up` covers the targets that Quorate scrapes, and those of agents that write to it. */
async function fetchTargets(signal: AbortSignal) {
  const points = await query('count_values("down", up == bool 0)', nodeNow(), { signal });
  const those = (down: string) => points.find(({ labels }) => labels['down'] === down)?.value ?? 0;
  const { scrapePools } = await get<ScrapePools>('scrape_pools', {}, { signal });
  return { down: those('1'), up: those('0'), scrapePools };
}

async function fetchHosts(signal: AbortSignal) {
  const [reporting] = await query(`count(group by (instance) (${hostSeries()}))`, nodeNow(), { signal });
  return { reporting: reporting?.value ?? 0, silent: await fetchSilentHosts(nodeNow(), { signal }) };
}

function judgeCluster({ state, summary }: Health): Finding {
  if (state === 'good') return { state, value: 'healthy' };
  // The headline has room for only the first sentence. The section about the cluster shows the whole summary.
  const [problem = summary] = summary.split(/(?<=\.) (?=[A-Z\d])/);
  return { state, value: state === 'bad' ? 'failing' : 'degraded', problem };
}

const BY_URGENCY: State[] = ['bad', 'warn', 'unknown'];

function Headline({ checks, hasRules }: { checks: Check[]; hasRules: boolean }) {
  const unchecked = checks.filter(({ error }) => error);
  const problems: Omit<Finding, 'value'>[] = checks.filter(({ problem }) => problem);
  if (unchecked.length > 0) {
    const titles = unchecked.map(({ title }, at) => (at === 0 ? title : title.toLowerCase()));
    const problem = `${new Intl.ListFormat('en-GB').format(titles)} could not be checked.`;
    problems.push({ state: 'warn', problem });
  }
  const [first, ...others] = problems.sort(
    (a, b) => BY_URGENCY.indexOf(a.state) - BY_URGENCY.indexOf(b.state),
  );
  const isLoading = checks.some((one) => one.isLoading);
  const state = first?.state ?? (isLoading ? 'unknown' : 'good');
  const notes = others.map(({ problem }) => problem);
  if (unchecked[0]) notes.push(`The reason: ${unchecked[0].error}`);
  if (state === 'good' && !hasRules) notes.push('No alerting rules are configured yet.');
  return (
    <section class={`health ${state} ${isLoading ? 'loading' : ''}`} role="status">
      <StatusIcon state={state} />
      <div>
        <h1>{first?.problem ?? (isLoading ? 'Checking…' : 'Nothing needs attention.')}</h1>
        {notes.length > 0 && <p>{notes.join(' ')}</p>}
      </div>
    </section>
  );
}

/**
 * Shows the headline and the tiles. `cluster` is undefined while it loads, and `hidden` if the login may not
 * read the cluster's status.
 */
export function Checks({ cluster }: { cluster: Health | 'hidden' | undefined }) {
  const counts = useContext(AlertCounts);
  const targets = usePolled(POLL_TARGETS_MS, 'targets', fetchTargets);
  const hosts = usePolled(POLL_HOSTS_MS, 'hosts', fetchHosts);
  const isRetrying = !!counts.data?.failingReceivers.length;
  // The Targets view knows only the targets that Quorate scrapes itself.
  const hasOnlyAgents = targets.data?.scrapePools.length === 0 && targets.data.up + targets.data.down > 0;
  const own = [
    check('Alerts', urlOf('alerts'), counts, judgeAlerts),
    check(
      'Receivers',
      urlOf('alerts', isRetrying ? { state: 'retrying' } : { tab: 'history' }),
      counts,
      judgeReceivers,
    ),
    check('Rules', urlOf('rules'), counts, judgeRules),
    check(
      'Targets',
      hasOnlyAgents ? urlOf('explore', { q: 'up' }) : urlOf('targets'),
      targets,
      ({ down, up }) => share(down, up, 'target', 'down', 'up', 'warn'),
    ),
    check('Hosts', urlOf('hosts'), hosts, ({ silent, reporting }) =>
      share(silent.length, reporting, 'host', 'silent', 'reporting', 'warn'),
    ),
  ];
  const checks =
    cluster === 'hidden'
      ? own
      : [
          ...own,
          check('Cluster', '#cluster', { loading: false, ...(cluster && { data: cluster }) }, judgeCluster),
        ];
  const known = <T,>({ data, error }: Loaded<T>) => (error ? undefined : data);
  return (
    <>
      <Headline checks={checks} hasRules={!!counts.data?.rules} />
      <ul class="checks" aria-label="Checks">
        {checks.map(({ title, href, state, value }) => (
          <li key={title}>
            <a class={state} href={href}>
              <span>
                <StatusIcon state={state} /> {title}
              </span>{' '}
              <b>{value}</b>
            </a>
          </li>
        ))}
      </ul>
      {own.some(({ problem }) => problem) && (
        <Lazy
          render={(more) => (
            <more.Problems
              counts={known(counts)}
              targets={known(targets)}
              silent={known(hosts)?.silent ?? []}
            />
          )}
        />
      )}
    </>
  );
}
