// What has happened to alerts and their notifications, the newest first.

import type { AlertEvent } from '../../alerts';
import { get, type Params } from '../../api';
import { Empty, ErrorMessage, Placeholder, Search, type State, StatusIcon } from '../../components';
import { usePolled } from '../../polling';
import { timeText, useTimeRange } from '../../time';
import { useUrlState } from '../../url_state';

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
  usePolled(POLL_MS, JSON.stringify(params), (signal) =>
    get<AlertEvent[]>('alert_events', params, { signal }),
  );

function Events({ events, withSubject }: { events: AlertEvent[]; withSubject?: boolean }) {
  const { utc } = useTimeRange();
  return (
    <ol class="alert-events" aria-label="History">
      {events.map(({ time, kind, subject, receiver, detail }, at) => {
        const [state, word] = KINDS[kind] ?? ['unknown', kind];
        return (
          <li key={at}>
            <time class="faint" dateTime={time}>
              {timeText(Date.parse(time), utc)}
            </time>
            <div>
              <StatusIcon state={state} /> {word} <b>{receiver}</b> <bdi class="faint">{detail}</bdi>
              {/* The subject of a notification is the key of its group: the path of its route, and its labels. */}
              {withSubject && <code>{subject.replace(/^\{\}.*?:(?=\{)/, '')}</code>}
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
  return data.length > 0 ? <Events events={data} /> : <p class="faint">No events of this alert are kept.</p>;
}

export function History() {
  const search = useUrlState().params.get('search') || undefined;
  const { data, error } = useEvents({ search, limit: MAX_OF_TENANT });
  return (
    <>
      <Search param="search" label="Search the history" />
      {error && <ErrorMessage error={error} />}
      {!data && !error && <Placeholder height={120} />}
      {data?.length === 0 && <Empty>{search ? 'No events match.' : 'No alert has fired yet.'}</Empty>}
      {!!data?.length && (
        <div class="sheet">
          <Events events={data} withSubject />
        </div>
      )}
      {data?.length === MAX_OF_TENANT && (
        <p class="faint">These are the newest {MAX_OF_TENANT} events. The search covers older ones too.</p>
      )}
    </>
  );
}
