// The Alerts view: alerts with the state of their notifications, failing rules, and silences.

import { useEffect, useState } from 'preact/hooks';
import { failingText, firingText, retryingText } from '../alert_status';
import * as api from '../alerts';
import { selectorFor } from '../analysis/promql';
import { ApiError, loginPrompt, refreshCount } from '../api';
import { Empty, ErrorMessage, Placeholder, Search, type State, StatusIcon } from '../components';
import { LabelList } from '../labels';
import { Panel } from '../panel';
import { usePolled } from '../polling';
import { LOCAL } from '../query';
import { useStore } from '../store';
import { durationText, lengthText, type Span, timeText, useTimeRange } from '../time';
import { count, formatValue, plural } from '../units';
import { navigate, now, setParams, urlOf, useUrlState } from '../url_state';
import { NewSilence, type RunAction, SilenceButtons, SilenceList } from './alerts/silences';

const POLL_MS = 10_000;
/** More would push the alerts off the screen; the list of all rules has the others. */
const MAX_FAILING_SHOWN = 5;

const URGENCY: Record<api.Alert['urgency'], State> = {
  critical: 'bad',
  firing: 'warn',
  suppressed: 'unknown',
  pending: 'unknown',
  expected: 'good',
};

const DELIVERY: Record<api.Delivery['state'], State> = {
  delivered: 'good',
  retrying: 'bad',
  muted: 'unknown',
  pending: 'unknown',
};

function deliveryText({ state, detail, time }: api.Delivery): string {
  const agoMs = time ? Date.now() - Date.parse(time) : 0;
  if (state === 'delivered' && agoMs > 0) return `delivered ${lengthText(agoMs)} ago`;
  if (state === 'pending' && agoMs < 0) return `pending, due in ${lengthText(-agoMs)}`;
  return detail ? `${state} (${detail.replace(/:\s*$/, '')})` : state;
}

function Deliveries({ routing }: { routing: api.Routing }) {
  // Without a configuration, alerts go to a receiver of this name, which has no integration.
  const isConfigured =
    routing.receivers.some((name) => name !== 'nobody') ||
    routing.deliveries.some(({ integration }) => integration);
  if (!isConfigured)
    return (
      <p class="faint">
        No receivers are configured. Add them with <code>quorate alerts config apply</code>.
      </p>
    );
  // A node of an older version names only the receivers.
  if (routing.deliveries.length === 0) return <p class="faint">Routed to {routing.receivers.join(', ')}</p>;
  return (
    <ul class="faint">
      {routing.deliveries.map((delivery, at) => (
        <li key={at}>
          <StatusIcon state={DELIVERY[delivery.state]} /> {delivery.receiver}
          {delivery.integration && ` via ${delivery.integration}`}: <bdi>{deliveryText(delivery)}</bdi>
        </li>
      ))}
    </ul>
  );
}

function Annotations({ annotations }: { annotations: api.Alert['annotations'] }) {
  const { summary, description, message, ...others } = annotations;
  return (
    <>
      {[summary, description, message].map(
        (text, at) =>
          text && (
            <p key={at}>
              <bdi>{text}</bdi>
            </p>
          ),
      )}
      {Object.entries(others).map(([name, text]) => (
        <p key={name} class="faint">
          {name}:{' '}
          {/^https?:\/\/\S+$/.test(text) ? (
            <a href={text} target="_blank" rel="noreferrer">
              {text}
            </a>
          ) : (
            <bdi>{text}</bdi>
          )}
        </p>
      ))}
    </>
  );
}

/** Charts the alert's series from an hour before it became active, but for at most a week. */
function AlertChart({ alert, rule }: { alert: api.Alert; rule: NonNullable<api.Alert['rule']> }) {
  const [markMs, toMs] = [Date.parse(alert.activeAt), useStore(now)];
  const time = {
    ...useTimeRange(),
    fromMs: Math.max(Math.min(markMs, toMs) - 3_600e3, toMs - 7 * 86_400e3),
    toMs,
  };
  const drawn = api.thresholdOf(rule.query);
  const own = Object.entries(alert.labels).filter(([name]) => name !== 'alertname' && !rule.labels[name]);
  const explore = (span: Span) =>
    navigate(
      urlOf('explore', {
        q: drawn.query,
        from: new Date(span.fromMs).toISOString(),
        to: new Date(span.toMs).toISOString(),
      }),
    );
  return (
    <Panel
      title={rule.query}
      {...drawn}
      {...{ time, markMs }}
      like={Object.fromEntries(own)}
      with={LOCAL}
      onSelect={explore}
    />
  );
}

interface AlertCardProps {
  alert: api.Alert;
  runAction: RunAction;
  /** Whether the chart starts expanded, as it does for the most urgent alerts. */
  isFirst: boolean;
}

function AlertCard({ alert, runAction, isFirst }: AlertCardProps) {
  const { rule, routing, urgency } = alert;
  const time = useTimeRange();
  const [open, setOpen] = useState(isFirst);
  const { alertname, severity, ...labels } = alert.labels;
  const since = Date.parse(alert.activeAt);
  return (
    <li class={`alert ${URGENCY[urgency]}`}>
      <header>
        <StatusIcon state={URGENCY[urgency]} />
        <h3>
          <bdi>{alertname ?? 'unnamed'}</bdi>
        </h3>
        {severity && urgency !== 'expected' && <span class="word">{severity}</span>}
        <span class="faint" title={timeText(since, time.utc)}>
          {routing?.silenced && 'silenced · '}
          {routing?.inhibited && 'inhibited · '}
          {urgency === 'expected' && 'expected to fire · '}
          {urgency === 'pending' ? 'pending' : 'firing'} for {lengthText(Date.now() - since)}
        </span>
        <div class="actions">
          <a class="button" href={urlOf('changes', { alert: selectorFor(alert.labels), at: alert.activeAt })}>
            Diagnose
          </a>
          {!routing?.silenced && <SilenceButtons alert={alert} runAction={runAction} />}
        </div>
      </header>
      <Annotations annotations={alert.annotations} />
      {(rule || Object.keys(labels).length > 0) && (
        <p>
          {Object.keys(labels).length > 0 && <LabelList labels={labels} />}{' '}
          {rule && (
            <span class="label faint">
              value {formatValue(Number(rule.value.replace('Inf', 'Infinity')))}
            </span>
          )}
        </p>
      )}
      {routing && <Deliveries routing={routing} />}
      {rule && (
        <details open={isFirst} onToggle={(event) => setOpen(event.currentTarget.open)}>
          <summary>Chart</summary>
          {open && <AlertChart alert={alert} rule={rule} />}
        </details>
      )}
    </li>
  );
}

function FailingRules({ summary: { counts, failingRules } }: { summary: api.Summary }) {
  if (counts.failingRules === 0) return null;
  return (
    <section class="issues failing" aria-label="Failing rules">
      <h2>Failing rules</h2>
      <ul>
        {failingRules.slice(0, MAX_FAILING_SHOWN).map(({ name, group, file, lastError }, at) => (
          <li key={at}>
            <StatusIcon state="bad" />
            <div>
              <b>{name}</b>{' '}
              <span class="faint">
                in group {group} of {file}
              </span>
              <p>
                <bdi>{lastError}</bdi>
              </p>
            </div>
          </li>
        ))}
        {counts.failingRules > MAX_FAILING_SHOWN && (
          <li class="faint">
            And {count(counts.failingRules - MAX_FAILING_SHOWN)} more: see “All rules” below.
          </li>
        )}
      </ul>
    </section>
  );
}

function RuleGroups() {
  const { data, error } = usePolled(POLL_MS, 'rules', api.fetchRuleGroups);
  if (error) return <ErrorMessage error={error} />;
  return (
    <>
      {data?.groups.map(({ name, file, interval, rules }) => (
        <section key={`${file} ${name}`} class="rules sheet">
          <h3>
            {name} <span class="faint">every {durationText(interval * 1e3)}</span>
          </h3>
          <ul>
            {rules.map((rule, at) => (
              <li key={at}>
                <StatusIcon
                  state={rule.health === 'err' ? 'bad' : rule.health === 'ok' ? 'good' : 'unknown'}
                  label={rule.health}
                />
                <div>
                  <b>{rule.name}</b> <code>{rule.query}</code>
                  {rule.lastError && <p role="alert">{rule.lastError}</p>}
                </div>
              </li>
            ))}
          </ul>
        </section>
      ))}
    </>
  );
}

/** There can be thousands of rules, so they are fetched only while the list is open. */
function Rules({ all }: { all: number }) {
  const [open, setOpen] = useState(false);
  if (all === 0) return null;
  return (
    <details onToggle={(event) => setOpen(event.currentTarget.open)}>
      <summary>All rules ({count(all)})</summary>
      {open && <RuleGroups />}
    </details>
  );
}

function Health({ counts }: { counts: api.Counts }) {
  const { firing, retrying, failingRules, rules } = counts;
  const state = firing + retrying + failingRules > 0 ? 'bad' : 'good';
  if (rules === 0 && state === 'good') {
    return (
      <Empty>
        <h1>No alerts yet</h1>
        <p>
          No rules are configured. Add them with <code>quorate rules apply FILE</code>.
        </p>
      </Empty>
    );
  }
  return (
    <section class={`health ${state}`} role="status">
      <StatusIcon state={state} />
      <h1>
        {firingText(counts)}
        {retrying > 0 && ` ${retryingText(counts)}`}
        {failingRules > 0 && ` ${failingText(counts)}`}
      </h1>
    </section>
  );
}

/** Shows the filters that a link from a notification has set. */
function ActiveFilters({
  receiver,
  filter,
  matched,
}: {
  receiver: string;
  filter: string;
  matched: number | undefined;
}) {
  if (!receiver && !filter) return null;
  return (
    <p class="faint">
      {matched === undefined ? 'Alerts' : plural(matched, 'alert')}
      {receiver && (
        <>
          {' '}
          for receiver <b>{receiver}</b>
        </>
      )}
      {filter && (
        <>
          {' '}
          with <code>{filter}</code>
        </>
      )}
      .{' '}
      <button
        type="button"
        class="link"
        onClick={() => setParams({ receiver: undefined, filter: undefined })}
      >
        Show all
      </button>
    </p>
  );
}

/** Runs a change. If it needs other credentials, this opens the login dialog and retries after the login. */
function useAction() {
  const [done, setDone] = useState(0);
  const [failed, setFailed] = useState<{ error: ApiError; what: () => Promise<void> }>();
  const runAction: RunAction = async (what) => {
    setFailed(undefined);
    try {
      await what();
      setDone((before) => before + 1);
    } catch (reason) {
      const error = reason instanceof ApiError ? reason : new ApiError(0, String(reason));
      setFailed({ error, what });
      if (error.needsLogin) loginPrompt.set(error.message);
    }
  };
  const logins = useStore(refreshCount);
  useEffect(() => {
    if (failed?.error.needsLogin) runAction(failed.what);
  }, [logins]);
  return { runAction, done, failure: failed?.error };
}

export default function Alerts() {
  const { params } = useUrlState();
  const [search = '', receiver = '', filter = ''] = ['search', 'receiver', 'filter'].map(
    (name) => params.get(name) ?? '',
  );
  const newSilence = params.get('silence');
  const { runAction, done, failure } = useAction();
  const filters = { search, receiver, filter };
  const { data, error } = usePolled(POLL_MS, `alerts ${done} ${JSON.stringify(filters)}`, (signal) =>
    api.fetchAlerts(filters, signal),
  );
  const activeFilters = <ActiveFilters {...{ receiver, filter }} matched={data?.summary.matched} />;
  if (!data) {
    if (!error) return <Placeholder height={120}>Loading alerts…</Placeholder>;
    return (
      <>
        <ErrorMessage error={error} />
        {activeFilters}
      </>
    );
  }
  const { summary, silences } = data;
  const { counts, alerts, matched } = summary;
  return (
    <>
      {error ? <ErrorMessage error={error} /> : <Health counts={counts} />}
      {failure && <ErrorMessage error={failure} />}
      {newSilence !== null && (
        <NewSilence filter={newSilence} comment={params.get('comment') ?? ''} runAction={runAction} />
      )}
      <FailingRules summary={summary} />
      {activeFilters}
      {(counts.firing + counts.pending > 8 || search) && <Search param="search" label="Search alerts" />}
      <ul class="alerts">
        {alerts.map((alert, index) => (
          <AlertCard
            key={api.keyOf(alert.labels)}
            {...{ alert, runAction }}
            isFirst={index < 3 && alert.urgency !== 'pending' && alert.urgency !== 'expected'}
          />
        ))}
      </ul>
      {matched > alerts.length && (
        <p class="faint">
          Showing the {alerts.length} most urgent of {plural(matched, 'alert')}. Use the search to find
          others.
        </p>
      )}
      <section class="sheet">
        <h2>Silences</h2>
        <SilenceList list={silences} runAction={runAction} />
      </section>
      <Rules all={counts.rules} />
    </>
  );
}
