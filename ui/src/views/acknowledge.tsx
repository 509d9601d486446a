// The view that a notification links to: its alerts, and one button. Opening it changes nothing, because mail scanners
// open links too.

import { type Alert, fetchSummary, isUnhandled, MAX_LISTED, stateOf } from '../alerts';
import { Empty, ErrorMessage, Placeholder, type State, StatusIcon } from '../components';
import { LabelList } from '../labels';
import { usePolled } from '../polling';
import { useMayChangeRules } from '../roles';
import { useStore } from '../store';
import { count, plural } from '../units';
import { urlOf, useUrlState } from '../url_state';
import { acknowledgeThese } from './alerts/acknowledging';
import { isRunning, Notice, outcome } from './alerts/actions';
import { Status } from './alerts/status';

const POLL_MS = 15_000;
/** Further alerts are only counted. */
const MAX_SHOWN = 20;

function selectionOf(params: URLSearchParams) {
  return {
    fingerprint: [...new Set(params.getAll('fingerprint'))],
    filter: params.getAll('filter'),
    // The link has a plain name, but the API takes a regular expression, so the name is escaped.
    receiver: params.get('receiver')?.replace(/[\\^$.*+?()[\]{}|]/g, '\\$&') || undefined,
  };
}

interface Found {
  /** The link's alerts that are firing, up to `MAX_LISTED`. */
  alerts: Alert[];
  firing: number;
  resolved: number;
  /** The alerts that the button acknowledges. One that fires later is not among them. */
  offered: Alert[];
  unhandled: number;
}

async function find(selection: ReturnType<typeof selectionOf>, signal: AbortSignal): Promise<Found> {
  const list = (state: string) => fetchSummary({ ...selection, state, limit_alerts: MAX_LISTED }, signal);
  const { alerts, matched: firing } = await list('firing');
  // If the list was cut off, handled alerts may have pushed unhandled ones out of it, so those are requested
  // separately.
  const rest = firing > alerts.length ? await list('unhandled') : undefined;
  const offered = (rest?.alerts ?? alerts).filter(isUnhandled);
  const resolved = Math.max(0, selection.fingerprint.length - firing);
  return { alerts, firing, resolved, offered, unhandled: rest?.matched ?? offered.length };
}

const ownersOf = (alerts: Alert[]) =>
  [...new Set(alerts.flatMap(({ acknowledgement }) => acknowledgement?.by ?? []))].join(', ');

function headlineOf({ alerts, firing, resolved, unhandled }: Found): [State, string] {
  if (firing === 0) return ['good', resolved === 1 ? 'The alert isn’t firing.' : 'The alerts aren’t firing.'];
  if (unhandled > 0) return ['bad', `${plural(unhandled, 'alert needs', 'alerts need')} attention.`];
  if (alerts.every(({ acknowledgement }) => acknowledgement))
    return ['good', `Acknowledged by ${ownersOf(alerts)}.`];
  return ['unknown', 'Nothing needs an acknowledgement.'];
}

function AlertCard({ alert }: { alert: Alert }) {
  const { alertname = 'unnamed', severity, ...labels } = alert.labels;
  const { summary, description, message } = alert.annotations;
  const text = summary || description || message;
  return (
    <li class={`alert ${stateOf(alert)}`}>
      <h2>
        <bdi>{alertname}</bdi> {severity && <span class="severity">{severity}</span>}
      </h2>
      {text && <p dir="auto">{text}</p>}
      {Object.keys(labels).length > 0 && <LabelList labels={labels} max={60} />}
      <Status alert={alert} />
    </li>
  );
}

function Offer({ found }: { found: Found }) {
  const { alerts, firing, resolved, offered, unhandled } = found;
  const [state, headline] = headlineOf(found);
  const last = useStore(outcome);
  const mayChange = useMayChangeRules();
  const owners = ownersOf(alerts);
  const shown = [...offered, ...alerts.filter((alert) => !isUnhandled(alert))].slice(0, MAX_SHOWN);
  const fingerprints = offered.map(({ fingerprint }) => fingerprint);
  return (
    <>
      <div class="alerts-headline" role="status">
        <h1>
          <StatusIcon state={state} /> {headline}
        </h1>
      </div>
      {offered.length > 0 && mayChange === false && (
        <p>
          Acknowledging needs the role <code>rules</code> in this tenant.
        </p>
      )}
      {offered.length > 0 && mayChange !== false && (
        <button
          type="button"
          class="main large"
          disabled={isRunning(last)}
          onClick={() => acknowledgeThese(fingerprints, true)}
        >
          Acknowledge {offered.length < unhandled && 'the first '}
          {plural(offered.length, 'alert')}
        </button>
      )}
      {firing === 0 && (
        <p>An alert that fires with other labels is another one. Look for it among all alerts.</p>
      )}
      {firing > 0 && resolved > 0 && (
        <p>{plural(resolved, 'other alert has', 'other alerts have')} resolved.</p>
      )}
      {owners && unhandled > 0 && <p>Other alerts are already acknowledged by {owners}.</p>}
      {firing > 0 && (
        <ul aria-label="Alerts">
          {shown.map((alert) => (
            <AlertCard key={alert.fingerprint} alert={alert} />
          ))}
        </ul>
      )}
      {firing > shown.length && <p class="faint">and {count(firing - shown.length)} more</p>}
    </>
  );
}

export default function Acknowledge() {
  const selection = selectionOf(useUrlState().params);
  // Nothing is requested without a selection, because the node would list all alerts of the tenant.
  const isNamed = Object.values(selection).some((values) => values?.length);
  const { data, error } = usePolled(POLL_MS, isNamed ? JSON.stringify(selection) : undefined, (signal) =>
    find(selection, signal),
  );
  return (
    <>
      {!data && <h1>Acknowledge</h1>}
      {!isNamed && <Empty>This link names no alerts. Open the whole link from the notification.</Empty>}
      {error && <ErrorMessage error={error} />}
      {isNamed && !data && !error && <Placeholder height={120}>Loading alerts…</Placeholder>}
      {data && <Offer found={data} />}
      <a href={urlOf('alerts')}>Show all alerts</a>
      <Notice />
    </>
  );
}
