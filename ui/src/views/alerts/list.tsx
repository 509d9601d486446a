// The list of alerts: groups of compact rows that expand.

import { useState } from 'preact/hooks';
import * as api from '../../alerts';
import { Empty, ErrorMessage, Icon, Placeholder, StatusIcon } from '../../components';
import { LabelList } from '../../labels';
import { matchersFor, matchersText, withMatcher } from '../../matchers';
import { usePolled } from '../../polling';
import { IfMayChange } from '../../roles';
import { count, plural } from '../../units';
import { setParams, urlOf, useUrlState } from '../../url_state';
import { acknowledge, acknowledgeThese } from './acknowledging';
import { showProgress } from './actions';
import { AlertDetails, diagnosisUrl, isWebUrl } from './details';
import { FilterBar, type Filters, filtersOf, groupingOf, UNGROUPED } from './filters';
import { Status } from './status';

const POLL_MS = 10_000;
/** How many groups or ungrouped alerts are listed at first. */
const PAGE = 50;
/**
 * The number of alerts that a group lists at first. With more rows, a storm of alerts from one rule would
 * push the other groups out of sight.
 */
const ROWS_PER_GROUP = 3;
/**
 * The maximum number of groups that are requested. With more, the node would list no alerts for the last
 * groups.
 */
const MAX_GROUPS = 300;

/** The only alert of a list starts expanded, since a link has probably led to it. */
function AlertRow({ alert, isOnly }: { alert: api.Alert; isOnly: boolean }) {
  const { fingerprint, annotations, acknowledgement, routing } = alert;
  const [opened, setOpened] = useState<boolean>();
  const isOpen = opened ?? isOnly;
  const { alertname = 'unnamed', severity, ...labels } = alert.labels;
  const text = ['summary', 'description', 'message'].map((name) => annotations[name]).filter(Boolean);
  const runbook = [annotations['runbook_url'], annotations['runbook']].find(isWebUrl);
  const state = api.stateOf(alert);
  const toggle = () => acknowledgeThese([fingerprint], !acknowledgement);
  return (
    <li class={`alert ${state}`}>
      <header>
        <div class="what">
          <h3>
            <button type="button" aria-expanded={isOpen} onClick={() => setOpened(!isOpen)}>
              <Icon name="down" />
              <StatusIcon state={state} />
              <bdi>{alertname}</bdi>
            </button>
          </h3>
          {severity && <span class="severity">{severity}</span>}
          <Status alert={alert} />
        </div>
        {!isOpen && (
          <p class="brief">
            {text.length > 0 && <bdi>{text.join(' — ')}</bdi>}
            {Object.keys(labels).length > 0 && <LabelList labels={labels} max={60} />}
          </p>
        )}
        <div class="actions">
          {runbook && (
            <a href={runbook} target="_blank" rel="noreferrer">
              Runbook
            </a>
          )}
          {annotations['diagnosis'] === 'auto' && <a href={diagnosisUrl(alert)}>Diagnosis</a>}
          <IfMayChange>
            {(acknowledgement || api.isUnhandled(alert)) && (
              <button type="button" onClick={toggle}>
                {acknowledgement ? 'Unacknowledge' : 'Acknowledge'}
              </button>
            )}
            {!routing?.silenced && (
              <button
                type="button"
                onClick={() => setParams({ silence: matchersText(matchersFor(alert.labels)) })}
              >
                Silence
              </button>
            )}
          </IfMayChange>
        </div>
      </header>
      {isOpen && <AlertDetails alert={alert} />}
    </li>
  );
}

interface GroupProps {
  title: string;
  /** The filters that select the group's alerts. */
  filters: Filters;
  group: Pick<api.Group, 'matched' | 'alerts'> & Partial<api.Group>;
  isOnly: boolean;
  onShowAll?: () => void;
}

function AlertGroup({ title, filters, group, isOnly, onShowAll }: GroupProps) {
  const { matched, alerts, unhandled, critical, pending } = group;
  const isOn = !!unhandled || alerts.some(api.isUnhandled);
  const owners = [...new Set(alerts.flatMap(({ acknowledgement }) => acknowledgement?.by ?? []))];
  const facts = [
    plural(matched, 'alert'),
    critical && `${count(critical)} critical`,
    pending && `${count(pending)} pending`,
    unhandled && unhandled < matched && `${count(unhandled)} unhandled`,
    !isOn && owners.length > 0 && `acknowledged by ${owners.join(', ')}`,
  ];
  // The row of a single alert already has its name and its buttons.
  const hasHeader = matched > 1 || title !== alerts[0]?.labels['alertname'];
  return (
    <section class={`alert-group ${hasHeader ? 'headed' : ''}`} aria-label={title}>
      {hasHeader && (
        <header>
          <div class="what">
            <h2>
              <bdi>{title}</bdi>
            </h2>
            <span class="faint">{facts.filter(Boolean).join(' · ')}</span>
          </div>
          <IfMayChange>
            {matched > 1 && (
              <div class="actions">
                {(isOn || owners.length > 0) && (
                  <button
                    type="button"
                    onClick={() =>
                      acknowledge(isOn, () =>
                        api.setAllAcknowledged(filters, isOn, (changed) =>
                          showProgress(`${count(changed)} done`),
                        ),
                      )
                    }
                  >
                    {isOn ? 'Acknowledge all' : 'Unacknowledge all'}
                  </button>
                )}
                {filters.filter && (
                  <button type="button" onClick={() => setParams({ silence: filters.filter })}>
                    Silence all
                  </button>
                )}
              </div>
            )}
          </IfMayChange>
        </header>
      )}
      <ul>
        {alerts.map((alert) => (
          <AlertRow key={alert.fingerprint} alert={alert} isOnly={isOnly} />
        ))}
      </ul>
      {onShowAll && matched > alerts.length && (
        <button type="button" class="link" onClick={onShowAll}>
          Show all {count(matched)}
        </button>
      )}
    </section>
  );
}

/**
 * A response together with the filters and the grouping that it was requested for, because the URL may have
 * changed since.
 */
interface Result {
  summary: api.Summary;
  filters: Filters;
  by: string;
}

function Groups({ summary, filters, by }: Result) {
  const isOnly = summary.matched === 1;
  if (!summary.groups) {
    const title = Object.values(filters).some(Boolean) ? 'Matching alerts' : 'All alerts';
    return <AlertGroup title={title} filters={filters} group={summary} isOnly={isOnly} />;
  }
  return (
    <>
      {summary.groups.map((group) => {
        const { value } = group;
        const filter = withMatcher(filters.filter, by, value);
        return (
          <AlertGroup
            key={value}
            title={!value ? `No ${by}` : by === 'alertname' ? value : `${by}=${value}`}
            filters={{ ...filters, filter }}
            onShowAll={() => setParams({ filter, group: UNGROUPED })}
            {...{ group, isOnly }}
          />
        );
      })}
    </>
  );
}

export function AlertList({ hasRules }: { hasRules: boolean }) {
  const { params } = useUrlState();
  const [filters, by] = [filtersOf(params), groupingOf(params)];
  const [limit, setLimit] = useState(PAGE);
  const max = by === UNGROUPED ? api.MAX_LISTED : MAX_GROUPS;
  const asked = {
    ...filters,
    limit_alerts: Math.min(limit, max),
    ...(by !== UNGROUPED && { group_by: by, limit_per_group: ROWS_PER_GROUP }),
  };
  const { data, error } = usePolled(POLL_MS, JSON.stringify(asked), async (signal): Promise<Result> => {
    return { summary: await api.fetchSummary(asked, signal), filters, by };
  });
  // If the node refuses a filter, the previous result is hidden, because it would look like that filter's
  // result.
  const summary = error?.status === 400 ? undefined : data?.summary;
  const alerts = summary?.groups?.flatMap((group) => group.alerts) ?? summary?.alerts ?? [];
  const labelNames = new Set(alerts.flatMap(({ labels }) => Object.keys(labels)));
  labelNames.delete('alertname');
  const shown = (summary?.groups ?? alerts).length;
  const all = summary?.matchedGroups ?? summary?.matched ?? 0;
  const isFiltered = Object.values(filters).some(Boolean);
  return (
    <>
      {(isFiltered || all > 0) && <FilterBar labelNames={[...labelNames].sort()} />}
      {error && <ErrorMessage error={error} />}
      {!data && !error && <Placeholder height={120}>Loading alerts…</Placeholder>}
      {summary?.matched === 0 && isFiltered && (
        <Empty>
          No current alert matches these filters. Alerts that have resolved are in{' '}
          <a href={urlOf('alerts', { tab: 'history', search: params.get('search') ?? undefined })}>
            the history
          </a>
          .
        </Empty>
      )}
      {summary?.matched === 0 && !isFiltered && !hasRules && (
        <Empty>
          No rules are configured. Add them with <code>quorate rules apply FILE</code>.
        </Empty>
      )}
      {data && all > 0 && (
        <div class="alert-groups">
          <Groups {...data} />
        </div>
      )}
      {all > shown && (
        <p class="faint">
          Showing the first {count(shown)} of {plural(all, summary?.groups ? 'group' : 'alert')}.{' '}
          {limit < max ? (
            <button type="button" class="link" onClick={() => setLimit(limit * 3)}>
              Show more
            </button>
          ) : (
            'Use the filters to find the others.'
          )}
        </p>
      )}
    </>
  );
}
