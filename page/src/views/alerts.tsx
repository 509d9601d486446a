// What fires, since when, who was told; and silences.

import { useEffect, useState } from 'preact/hooks';
import * as api from '../alerts';
import { ApiError, loginWanted, round } from '../api';
import { LabelList } from '../names';
import { Panel } from '../panel';
import { Empty, Placeholder, Problem, Search, Sign } from '../parts';
import { isListed } from '../picked';
import { addressOf, go, now, usePlace } from '../place';
import { LOCAL } from '../query';
import { useStore } from '../store';
import { durationMs, durationText, lengthText, type Span, timeText, useTimeRange } from '../time';
import { many, show } from '../units';
import { usePolled } from './overview';

const ASK_MS = 10_000;
/** In a storm nobody reads more; the search finds the others. */
const MOST_SHOWN = 100;
const SILENCES = ['1h', '8h', '3d'];

type Act = (what: () => Promise<void>) => Promise<void>;

interface Firing {
  alert: api.Alert;
  /** Alerts that a Prometheus sends have none here. */
  rule?: api.Rule;
  told: api.Told | undefined;
}

const SEVERITY: Record<string, 'bad' | 'warn'> = { critical: 'bad', page: 'bad', error: 'bad' };

function SilenceButtons({ alert, act }: { alert: api.Alert; act: Act }) {
  const [open, setOpen] = useState(false);
  if (!open) {
    return (
      <button type="button" onClick={() => setOpen(true)}>
        Silence
      </button>
    );
  }
  return (
    <span class="choice" role="group" aria-label="Silence for">
      {SILENCES.map((time) => (
        <button
          key={time}
          type="button"
          onClick={() => act(() => api.silence(alert.labels, durationMs(time) ?? 0))}
        >
          {time}
        </button>
      ))}
    </span>
  );
}

function Deliveries({ told, events }: { told: api.Told; events: api.AlertEvent[] }) {
  if (told.receivers.length === 0)
    return (
      <p class="faint">
        Nobody is told. Name receivers with <code>quorate alerts config apply</code>.
      </p>
    );
  return (
    <ul class="faint">
      {told.receivers.map(({ name }) => {
        const last = api.deliveryOf(told, name, events);
        if (!last)
          return (
            <li key={name}>
              <Sign state="unknown" /> {name} was not told
              {Date.now() - Date.parse(told.startsAt) < 86_400e3 ? ' yet' : ' in the last day'}
            </li>
          );
        const isTold = last.kind === 'notified';
        return (
          <li key={name}>
            <Sign state={isTold ? 'good' : 'bad'} /> {name} {isTold ? 'was told' : 'could not be told'}{' '}
            {lengthText(Date.now() - Date.parse(last.time))} ago ({last.detail.replace(/:\s*$/, '')})
          </li>
        );
      })}
    </ul>
  );
}

/** The alert's own series, from an hour before it began, but at most for a week. */
function AlertChart({ alert, rule }: { alert: api.Alert; rule: api.Rule }) {
  const [markMs, toMs] = [Date.parse(alert.activeAt), useStore(now)];
  const time = {
    ...useTimeRange(),
    fromMs: Math.max(Math.min(markMs, toMs) - 3_600e3, toMs - 7 * 86_400e3),
    toMs,
  };
  const drawn = api.thresholdOf(rule.query);
  const own = Object.entries(alert.labels).filter(([name]) => name !== 'alertname' && !rule.labels?.[name]);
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
  firing: Firing;
  events: api.AlertEvent[];
  act: Act;
  /** What burns most is seen at once. */
  isFirst: boolean;
}

function AlertCard({ firing, events, act, isFirst }: AlertCardProps) {
  const { alert, rule, told } = firing;
  const time = useTimeRange();
  const [open, setOpen] = useState(isFirst);
  const { alertname, severity, ...labels } = alert.labels;
  const since = Date.parse(alert.activeAt);
  const isSilent = (told?.status.silencedBy.length ?? 0) > 0;
  const state = isSilent
    ? 'unknown'
    : alert.state === 'firing'
      ? (SEVERITY[severity ?? ''] ?? 'warn')
      : 'unknown';

  const text =
    alert.annotations['summary'] ?? alert.annotations['description'] ?? alert.annotations['message'];
  return (
    <li class={`alert ${state}`}>
      <header>
        <Sign state={state} />
        <h3>
          <bdi>{alertname ?? 'without a name'}</bdi>
        </h3>
        {severity && <span class="word">{severity}</span>}
        <span class="faint" title={timeText(since, time.utc)}>
          {isSilent && 'silenced · '}
          {!!told?.status.inhibitedBy.length && 'inhibited · '}
          {alert.state === 'pending' ? 'pending' : 'firing'} for {lengthText(Date.now() - since)}
        </span>
        {!isSilent && <SilenceButtons alert={alert} act={act} />}
      </header>
      {text && (
        <p>
          <bdi>{text}</bdi>
        </p>
      )}
      <p>
        {Object.keys(labels).length > 0 && <LabelList labels={labels} />}{' '}
        {alert.value && (
          <span class="label faint">value {show(Number(alert.value.replace('Inf', 'Infinity')))}</span>
        )}
      </p>
      {told && <Deliveries told={told} events={events} />}
      {rule && (
        <details open={isFirst} onToggle={(event) => setOpen(event.currentTarget.open)}>
          <summary>Chart</summary>
          {open && <AlertChart alert={alert} rule={rule} />}
        </details>
      )}
    </li>
  );
}

function SilenceList({ list, act }: { list: api.Silence[]; act: Act }) {
  const shown = list.filter(({ status }) => status.state !== 'expired');
  if (shown.length === 0) return <p class="faint">Nothing is silenced.</p>;
  return (
    <ul class="silences">
      {shown.map(({ id, matchers, endsAt, createdBy, comment, status }) => (
        <li key={id}>
          <div>
            <code>
              {matchers
                .map(
                  ({ name, value, isRegex, isEqual }) =>
                    `${name}${isEqual === false ? (isRegex ? '!~' : '!=') : isRegex ? '=~' : '='}${JSON.stringify(value)}`,
                )
                .join(' ')}
            </code>
            <p class="faint">
              {status.state === 'pending' ? 'begins later, ' : ''}for{' '}
              {durationText(Math.max(0, Math.round((Date.parse(endsAt) - Date.now()) / 60e3) * 60e3))} more ·{' '}
              {createdBy}
              {comment && `: ${comment}`}
            </p>
          </div>
          <button type="button" onClick={() => act(() => api.endSilence(id))}>
            End
          </button>
        </li>
      ))}
    </ul>
  );
}

function Rules({ groups }: { groups: api.RuleGroup[] }) {
  const all = groups.reduce((sum, { rules }) => sum + rules.length, 0);
  if (all === 0) return null;
  return (
    <details>
      <summary>All rules ({all})</summary>
      {groups.map(({ name, file, interval, rules }) => (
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
    </details>
  );
}

function firingOf(groups: api.RuleGroup[], managed: api.Told[]): Firing[] {
  const byLabels = new Map(managed.map((told) => [api.keyOf(told.labels), told]));
  const all: Firing[] = groups.flatMap(({ rules }) =>
    rules.flatMap((rule) =>
      (rule.alerts ?? []).map((alert) => ({ rule, alert, told: byLabels.get(api.keyOf(alert.labels)) })),
    ),
  );
  for (const { alert } of all) byLabels.delete(api.keyOf(alert.labels));
  for (const told of byLabels.values())
    all.push({ told, alert: { ...told, state: 'firing', activeAt: told.startsAt } });
  const rank = ({ alert }: Firing) => (alert.state === 'firing' ? 0 : 1);
  return all.sort((a, b) => rank(a) - rank(b) || Date.parse(a.alert.activeAt) - Date.parse(b.alert.activeAt));
}

function Verdict({ list, rules }: { list: Firing[]; rules: number }) {
  const firing = list.filter(({ alert }) => alert.state === 'firing').length;
  const state = firing > 0 ? 'bad' : 'good';
  if (rules === 0 && firing === 0) {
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
        {firing > 0 ? `${many(firing, 'alert')} ${firing === 1 ? 'fires' : 'fire'}.` : 'No alert fires.'}
      </h1>
    </section>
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
  const filter = usePlace().params.get('search') ?? '';
  const { act, done, refusal } = useAct();
  const { data, error } = usePolled(ASK_MS, `alerts ${done}`, api.everything);
  if (!data)
    return error ? <Problem error={error} /> : <Placeholder height={120}>Asking for alerts…</Placeholder>;
  const { groups, told, silences, events } = data;
  const list = firingOf(groups, told);
  const found = list.filter(({ alert }) => isListed(alert.labels, { filter }));
  return (
    <>
      {error ? (
        <Problem error={error} />
      ) : (
        <Verdict list={list} rules={groups.reduce((sum, { rules }) => sum + rules.length, 0)} />
      )}
      {refusal && <Problem error={refusal} />}
      {(list.length > 8 || filter) && <Search param="search" label="Search alerts" />}
      <ul class="alerts">
        {found.slice(0, MOST_SHOWN).map((firing, place) => (
          <AlertCard
            key={api.keyOf(firing.alert.labels)}
            {...{ firing, events, act }}
            isFirst={place < 3 && firing.alert.state === 'firing'}
          />
        ))}
      </ul>
      {found.length > MOST_SHOWN && (
        <p class="faint">
          The oldest {MOST_SHOWN} of {many(found.length, 'alert')}. Search for the others.
        </p>
      )}
      <section class="sheet">
        <h2>Silences</h2>
        <SilenceList list={silences} act={act} />
      </section>
      <Rules groups={groups} />
    </>
  );
}
