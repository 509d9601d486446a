// What has happened to alerts and their notifications, the newest first.

import { type Params, request, withParams } from '../../api';
import { Empty, ErrorMessage, Placeholder, Search, type State, StatusIcon } from '../../components';
import type { AlertEvent } from '../../openapi';
import { usePolled } from '../../polling';
import { timeText, useTimeRange } from '../../time';
import { urlOf, useUrlState } from '../../url_state';

const POLL_MS = 15_000;
const MAX_OF_ALERT = 10;
const MAX_OF_TENANT = 200;

const KINDS: Record<string, [State, string]> = {
  fired: ['warn', 'Fired'],
  resolved: ['good', 'Resolved'],
  notified: ['good', 'Notified'],
  failed: ['bad', 'Failed to notify'],
  quiet: ['unknown', 'Did not notify'],
  acknowledged: ['good', 'Acknowledged'],
  unacknowledged: ['warn', 'Unacknowledged'],
  escalated: ['warn', 'Escalated to'],
};

const useEvents = (params: Params) =>
  usePolled(POLL_MS, JSON.stringify(params), async (signal) => {
    const response = await request(withParams('alert_events', params), { signal });
    const events: AlertEvent[] = (await response.json()).data;
    return { events, start: response.headers.get('Quorate-History-Start') };
  });

/**
 * Says when the history begins. A storm of alerts pushes older events out, and the reader must not conclude
 * that they never happened.
 */
function Start({ time }: { time: string | null | undefined }) {
  const { zone } = useTimeRange();
  if (!time) return null;
  return (
    <p class="faint">
      The history begins at {timeText(Date.parse(time), zone)}. Only the newest events are kept.
    </p>
  );
}

function Events({ events, withSubject }: { events: AlertEvent[]; withSubject?: boolean }) {
  const { zone } = useTimeRange();
  return (
    <ol class="alert-events" aria-label="History">
      {events.map(({ time, kind, subject, receiver, detail }, at) => {
        const [state, word] = KINDS[kind] ?? ['unknown', kind];
        return (
          <li key={at}>
            <time class="faint" dateTime={time}>
              {timeText(Date.parse(time), zone)}
            </time>
            <div>
              <StatusIcon state={state} /> {word} <b>{receiver}</b> <bdi class="faint">{detail}</bdi>
              {/* The subject of a notification is the key of its group: the path of its route, and its labels. */}
              {withSubject && <code>{subject.replace(/^\{\}.*?:(?=\{)/, '')}</code>}
              {withSubject && kind === 'fired' && (
                <a href={urlOf('changes', { alert: subject, at: time })}>Diagnose</a>
              )}
            </div>
          </li>
        );
      })}
    </ol>
  );
}

/** `labels` are all labels of the alert, as matchers. */
export function AlertHistory({ labels }: { labels: string }) {
  const { data, error } = useEvents({ alert: labels, limit: MAX_OF_ALERT });
  if (error) return <ErrorMessage error={error} />;
  if (!data) return <p class="faint loading">Loading…</p>;
  const { events, start } = data;
  return (
    <>
      {events.length > 0 ? (
        <Events events={events} />
      ) : (
        <p class="faint">No events of this alert are kept.</p>
      )}
      {events.length < MAX_OF_ALERT && !events.some(({ kind }) => kind === 'fired') && <Start time={start} />}
    </>
  );
}

export function History() {
  const search = useUrlState().params.get('search') || undefined;
  const { data, error } = useEvents({ search, limit: MAX_OF_TENANT });
  const events = data?.events;
  return (
    <>
      <Search param="search" label="Search the history" />
      {error && <ErrorMessage error={error} />}
      {!data && !error && <Placeholder height={120} />}
      {events?.length === 0 && <Empty>{search ? 'No events match.' : 'No alert has fired yet.'}</Empty>}
      {!!events?.length && (
        <div class="sheet">
          <Events events={events} withSubject />
        </div>
      )}
      {events?.length === MAX_OF_TENANT && (
        <p class="faint">These are the newest {MAX_OF_TENANT} events. The search covers older ones too.</p>
      )}
      <Start time={data?.start} />
    </>
  );
}
