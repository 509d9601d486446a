// What fires, since when, and how its notifications stand; rules that fail; and silences.

import { useEffect, useState } from 'preact/hooks';
import { failingText, firingText, retryingText } from '../alarms';
import * as api from '../alerts';
import { ApiError, loginWanted, round } from '../api';
import { LabelList } from '../names';
import { Panel } from '../panel';
import { Empty, Placeholder, Problem, Search, Sign, type State } from '../parts';
import { addressOf, change, go, now, usePlace } from '../place';
import { LOCAL } from '../query';
import { useStore } from '../store';
import { durationText, lengthText, type Span, timeText, useTimeRange } from '../time';
import { count, many, show } from '../units';
import { usePolled } from './overview';
import { type Act, NewSilence, SilenceButtons, SilenceList } from './silences';

const ASK_MS = 10_000;
/** More would push the alerts off the screen; the list of all rules has the others. */
const MOST_FAILING_SHOWN = 5;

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
        Nobody is notified. Name receivers with <code>quorate alerts config apply</code>.
      </p>
    );
  // A node of an older version names only the receivers.
  if (routing.deliveries.length === 0) return <p class="faint">Routed to {routing.receivers.join(', ')}</p>;
  return (
    <ul class="faint">
      {routing.deliveries.map((delivery, at) => (
        <li key={at}>
          <Sign state={DELIVERY[delivery.state]} /> {delivery.receiver}
          {delivery.integration && ` by ${delivery.integration}`}: <bdi>{deliveryText(delivery)}</bdi>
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

/** The alert's own series, from an hour before it began, but at most for a week. */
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
    go(
      addressOf('explore', {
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
  act: Act;
  /** What burns most is seen at once. */
  isFirst: boolean;
}

function AlertCard({ alert, act, isFirst }: AlertCardProps) {
  const { rule, routing, urgency } = alert;
  const time = useTimeRange();
  const [open, setOpen] = useState(isFirst);
  const { alertname, severity, ...labels } = alert.labels;
  const since = Date.parse(alert.activeAt);
  return (
    <li class={`alert ${URGENCY[urgency]}`}>
      <header>
        <Sign state={URGENCY[urgency]} />
        <h3>
          <bdi>{alertname ?? 'without a name'}</bdi>
        </h3>
        {severity && urgency !== 'expected' && <span class="word">{severity}</span>}
        <span class="faint" title={timeText(since, time.utc)}>
          {routing?.silenced && 'silenced · '}
          {routing?.inhibited && 'inhibited · '}
          {urgency === 'expected' && 'meant to fire · '}
          {urgency === 'pending' ? 'pending' : 'firing'} for {lengthText(Date.now() - since)}
        </span>
        {!routing?.silenced && <SilenceButtons alert={alert} act={act} />}
      </header>
      <Annotations annotations={alert.annotations} />
      {(rule || Object.keys(labels).length > 0) && (
        <p>
          {Object.keys(labels).length > 0 && <LabelList labels={labels} />}{' '}
          {rule && (
            <span class="label faint">value {show(Number(rule.value.replace('Inf', 'Infinity')))}</span>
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
    <section class="troubles failing" aria-label="Rules that fail">
      <h2>Rules that fail</h2>
      <ul>
        {failingRules.slice(0, MOST_FAILING_SHOWN).map(({ name, group, file, lastError }, at) => (
          <li key={at}>
            <Sign state="bad" />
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
        {counts.failingRules > MOST_FAILING_SHOWN && (
          <li class="faint">
            And {count(counts.failingRules - MOST_FAILING_SHOWN)} more: see “All rules” below.
          </li>
        )}
      </ul>
    </section>
  );
}

function RuleGroups() {
  const { data, error } = usePolled(ASK_MS, 'rules', api.ruleGroups);
  if (error) return <Problem error={error} />;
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
                <Sign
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

/** There can be thousands, so they are fetched only while the list is open. */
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

function Verdict({ counts }: { counts: api.Counts }) {
  const { firing, retrying, failingRules, rules } = counts;
  const state = firing + retrying + failingRules > 0 ? 'bad' : 'good';
  if (rules === 0 && state === 'good') {
    return (
      <Empty>
        <h1>No alerts yet</h1>
        <p>
          There are no rules that could fire. Add some with <code>quorate rules apply FILE</code>.
        </p>
      </Empty>
    );
  }
  return (
    <section class={`verdict ${state}`} role="status">
      <Sign state={state} />
      <h1>
        {firingText(counts)}
        {retrying > 0 && ` ${retryingText(counts)}`}
        {failingRules > 0 && ` ${failingText(counts)}`}
      </h1>
    </section>
  );
}

/** What a link from a notification has narrowed the list to. */
function Narrowed({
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
      {matched === undefined ? 'Alerts' : many(matched, 'alert')}
      {receiver && (
        <>
          {' '}
          for the receiver <b>{receiver}</b>
        </>
      )}
      {filter && (
        <>
          {' '}
          with <code>{filter}</code>
        </>
      )}
      .{' '}
      <button type="button" class="link" onClick={() => change({ receiver: undefined, filter: undefined })}>
        Show all
      </button>
    </p>
  );
}

/** Changes something. If that needs another credential, it asks for one and goes on after the login. */
function useAct() {
  const [done, setDone] = useState(0);
  const [failed, setFailed] = useState<{ error: ApiError; what: () => Promise<void> }>();
  const act: Act = async (what) => {
    setFailed(undefined);
    try {
      await what();
      setDone((before) => before + 1);
    } catch (reason) {
      const error = reason instanceof ApiError ? reason : new ApiError(0, String(reason));
      setFailed({ error, what });
      if (error.wantsLogin) loginWanted.set(error.message);
    }
  };
  const logins = useStore(round);
  useEffect(() => {
    if (failed?.error.wantsLogin) act(failed.what);
  }, [logins]);
  return { act, done, refusal: failed?.error };
}

export function Alerts() {
  const { params } = usePlace();
  const [search = '', receiver = '', filter = ''] = ['search', 'receiver', 'filter'].map(
    (name) => params.get(name) ?? '',
  );
  const newSilence = params.get('silence');
  const { act, done, refusal } = useAct();
  const filters = { search, receiver, filter };
  const { data, error } = usePolled(ASK_MS, `alerts ${done} ${JSON.stringify(filters)}`, (signal) =>
    api.everything(filters, signal),
  );
  const narrowed = <Narrowed {...{ receiver, filter }} matched={data?.summary.matched} />;
  if (!data) {
    if (!error) return <Placeholder height={120}>Asking for alerts…</Placeholder>;
    return (
      <>
        <Problem error={error} />
        {narrowed}
      </>
    );
  }
  const { summary, silences } = data;
  const { counts, alerts, matched } = summary;
  return (
    <>
      {error ? <Problem error={error} /> : <Verdict counts={counts} />}
      {refusal && <Problem error={refusal} />}
      {newSilence !== null && (
        <NewSilence filter={newSilence} comment={params.get('comment') ?? ''} act={act} />
      )}
      <FailingRules summary={summary} />
      {narrowed}
      {(counts.firing + counts.pending > 8 || search) && <Search param="search" label="Search alerts" />}
      <ul class="alerts">
        {alerts.map((alert, place) => (
          <AlertCard
            key={api.keyOf(alert.labels)}
            {...{ alert, act }}
            isFirst={place < 3 && alert.urgency !== 'pending' && alert.urgency !== 'expected'}
          />
        ))}
      </ul>
      {matched > alerts.length && (
        <p class="faint">
          The {alerts.length} most urgent of {many(matched, 'alert')}. Search for the others.
        </p>
      )}
      <section class="sheet">
        <h2>Silences</h2>
        <SilenceList list={silences} act={act} />
      </section>
      <Rules all={counts.rules} />
    </>
  );
}
