// What an expanded alert shows: annotations, labels, a chart, lines, traces, notifications and history.

import { useState } from 'preact/hooks';
import { type Alert, setAcknowledged, thresholdOf } from '../../alerts';
import { selectorFor } from '../../analysis/promql';
import { clamp } from '../../clamp';
import { nodeNow } from '../../clock';
import { ErrorMessage, type State, StatusIcon } from '../../components';
import { queryForRule } from '../../logs/related';
import { matchersFor, matchersText, withMatcher } from '../../matchers';
import type { Delivery, Routing } from '../../openapi';
import { Panel } from '../../panel';
import { LOCAL } from '../../query';
import { Links, useRelated } from '../../related_links';
import { IfMayChange } from '../../roles';
import { useStore } from '../../store';
import { lengthText, type Span, timeText, useTimeRange } from '../../time';
import { formatValue } from '../../units';
import { navigate, now, setParams, urlOf, useUrlState } from '../../url_state';
import type { Zone } from '../../zone';
import { runAction } from './actions';
import { LineEvidence, TraceEvidence } from './evidence';
import { AlertHistory } from './history';
import { escalationText } from './status';

/** Only http and https URLs become links, because whoever sends an alert chooses its annotations. */
export const isWebUrl = (text: string | undefined): text is string => /^https?:\/\/\S+$/i.test(text ?? '');

const MINUTE_MS = 60e3;
const HOUR_MS = 60 * MINUTE_MS;

/**
 * Returns the start of an alert's chart, normally an hour before the alert became active. For a recent alert
 * the chart starts later, so that the alert isn't a thin sliver. For an old alert, the chart shows only the
 * last week.
 */
function chartStartMs({ activeAt }: Alert, nowMs: number): number {
  const activeMs = Math.min(Date.parse(activeAt), nowMs);
  const beforeMs = clamp(4 * (nowMs - activeMs), 10 * MINUTE_MS, HOUR_MS);
  return Math.max(activeMs - beforeMs, nowMs - 7 * 24 * HOUR_MS);
}

export const diagnosisUrl = (alert: Alert) =>
  urlOf('changes', {
    alert: selectorFor(alert.labels),
    at: alert.activeAt,
    from: new Date(Math.floor(chartStartMs(alert, now.get()) / MINUTE_MS) * MINUTE_MS).toISOString(),
  });

/**
 * Returns the time range in which an alert's lines and traces are searched: from 15 minutes before it became
 * active until now, but at most the last hour.
 */
function evidenceSpan({ activeAt }: Alert, nowMs: number): Span {
  const beforeAlertMs = Math.min(Date.parse(activeAt), nowMs) - 15 * MINUTE_MS;
  return { fromMs: Math.max(beforeAlertMs, nowMs - HOUR_MS), toMs: nowMs };
}

const DELIVERY: Record<Delivery['state'], State> = {
  delivered: 'good',
  retrying: 'bad',
  muted: 'unknown',
  pending: 'unknown',
};

function deliveryText({ state, detail, time }: Delivery): string {
  const agoMs = time ? nodeNow() - Date.parse(time) : 0;
  if (state === 'delivered' && agoMs > 0) return `delivered ${lengthText(agoMs)} ago`;
  if (state === 'pending' && agoMs < 0) return `pending, due in ${lengthText(-agoMs)}`;
  return detail ? `${state} (${detail.replace(/:\s*$/, '')})` : state;
}

function Deliveries({ routing, zone }: { routing: Routing; zone: Zone }) {
  // Without a configuration, alerts go to the receiver `nobody`, which has no integration.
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
    <ul>
      {routing.deliveries.map((delivery, at) => (
        <li key={at}>
          <StatusIcon state={DELIVERY[delivery.state]} /> {delivery.receiver}
          {delivery.integration && ` via ${delivery.integration}`}: <bdi>{deliveryText(delivery)}</bdi>
        </li>
      ))}
      {routing.escalations?.map(({ receiver, at }) => (
        <li key={`${receiver} ${at}`}>
          <StatusIcon state="warn" /> Escalated to {receiver} at {timeText(Date.parse(at), zone)}
        </li>
      ))}
      {routing.nextEscalation && (
        <li>
          <StatusIcon state="warn" /> Unless it is acknowledged, it {escalationText(routing.nextEscalation)}.
        </li>
      )}
    </ul>
  );
}

function Annotations({ annotations }: { annotations: Alert['annotations'] }) {
  const { summary, description, message, ...others } = annotations;
  if (others['diagnosis'] === 'auto') delete others['diagnosis'];
  return (
    <>
      {[summary, description, message].map(
        (text, at) =>
          text && (
            <p key={at} class="annotation" dir="auto">
              {text}
            </p>
          ),
      )}
      {Object.entries(others).map(([name, text]) => (
        <p key={name} class="annotation">
          <span class="faint">{name}: </span>
          {isWebUrl(text) ? (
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

function AlertChart({ alert, rule }: { alert: Alert; rule: NonNullable<Alert['rule']> }) {
  const [markMs, toMs] = [Date.parse(alert.activeAt), useStore(now)];
  const time = {
    ...useTimeRange(),
    fromMs: chartStartMs(alert, toMs),
    toMs,
  };
  const drawn = thresholdOf(rule.query);
  const own = Object.entries(rule.series);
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

const DURATIONS = ['30m', '1h', '4h', '12h', '1d', '1w'];

/**
 * The form that acknowledges an alert with a comment or for a duration. It can also take over somebody else's
 * acknowledgement.
 */
function Acknowledgement({ alert: { fingerprint, acknowledgement }, zone }: { alert: Alert; zone: Zone }) {
  const [duration, setDuration] = useState('');
  const verb = acknowledgement ? 'Take over' : 'Acknowledge';
  const submit = (event: SubmitEvent) => {
    event.preventDefault();
    const form = event.currentTarget as HTMLFormElement;
    const comment = String(new FormData(form).get('comment')).trim();
    runAction(async () => {
      await setAcknowledged([fingerprint], true, { comment, duration, takesOver: true });
      form.reset();
      setDuration('');
      return { text: 'The alert is acknowledged.' };
    });
  };
  return (
    <>
      {acknowledgement && (
        <p>
          Acknowledged by <b>{acknowledgement.by}</b> at {timeText(Date.parse(acknowledgement.at), zone)}
          {acknowledgement.expiresAt && `, until ${timeText(Date.parse(acknowledgement.expiresAt), zone)}`}
          {acknowledgement.comment && ': '}
          <bdi>{acknowledgement.comment}</bdi>
        </p>
      )}
      <IfMayChange>
        <form class="controls" onSubmit={submit}>
          <input name="comment" aria-label="Comment" placeholder="Comment" maxLength={250} />
          <select
            aria-label="Duration"
            value={duration}
            onChange={(event) => setDuration(event.currentTarget.value)}
          >
            <option value="">Default duration</option>
            {DURATIONS.map((one) => (
              <option key={one}>{one}</option>
            ))}
          </select>
          <button type="submit">
            {duration ? `${verb} for ${duration}` : acknowledgement ? verb : `${verb} with comment`}
          </button>
        </form>
      </IfMayChange>
    </>
  );
}

export function AlertDetails({ alert }: { alert: Alert }) {
  const { rule, routing, labels, generatorURL } = alert;
  const { zone } = useTimeRange();
  const filter = useUrlState().params.get('filter') ?? '';
  const span = evidenceSpan(alert, useStore(now));
  const found = useRelated({ labels, query: rule?.language === 'promql' ? rule.query : undefined, span });
  const linesOfRule = rule?.language === 'logql' ? queryForRule(rule.query, rule.series) : undefined;
  const related = { ...found.data, ...(linesOfRule && { lines: linesOfRule }) };
  return (
    <div class="alert-details">
      <div>
        <Annotations annotations={alert.annotations} />
        <p class="links">
          <span class="faint">
            Since {timeText(Date.parse(alert.activeAt), zone)}
            {rule && `, value ${formatValue(Number(rule.value.replace('Inf', 'Infinity')))}`}
          </span>
          <a href={diagnosisUrl(alert)}>Diagnose</a>
          <Links {...{ related, span }} />
          {!rule && isWebUrl(generatorURL) && (
            <a href={generatorURL} target="_blank" rel="noreferrer">
              Source
            </a>
          )}
          {routing?.silencedBy.map((id) => (
            <a key={id} href={urlOf('alerts', { tab: 'silences', silence_id: id })}>
              Open its silence
            </a>
          ))}
        </p>
        <ul class="chips" aria-label="Labels">
          {Object.entries(labels).map(([name, value]) => (
            <li key={name}>
              <button
                type="button"
                title="Show only alerts with this label"
                onClick={() => setParams({ filter: withMatcher(filter, name, value) })}
              >
                <span class="faint">{name}=</span>
                <bdi>{value}</bdi>
              </button>
            </li>
          ))}
        </ul>
      </div>
      {rule?.language === 'promql' && <AlertChart alert={alert} rule={rule} />}
      {found.loading && !found.data && <template class="loading" />}
      {found.error && <ErrorMessage error={found.error} />}
      {related.lines && <LineEvidence query={related.lines} isOfRule={!!linesOfRule} {...{ span, zone }} />}
      {related.spans && (
        <div>
          <TraceEvidence conditions={related.spans} {...{ span, zone }} />
        </div>
      )}
      {routing && (
        <>
          <div class="new-row">
            <h4>Notifications</h4>
            <Deliveries routing={routing} zone={zone} />
            {alert.urgency !== 'expected' && <Acknowledgement alert={alert} zone={zone} />}
          </div>
          <div>
            <h4>History</h4>
            <AlertHistory labels={matchersText(matchersFor(labels))} />
          </div>
        </>
      )}
    </div>
  );
}
