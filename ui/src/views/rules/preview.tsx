// When a rule group would have fired in the last day, and who would have been notified.

import { get } from '../../api';
import { ErrorMessage, Notes, Placeholder, StatusIcon } from '../../components';
import { LabelList } from '../../labels';
import type { RulePreview } from '../../openapi';
import { useRequest } from '../../query';
import { type Column, Table } from '../../table';
import { clockText, currentZone, durationText, timeText } from '../../time';
import { count, plural } from '../../units';
import { urlOf } from '../../url_state';
import { type Language, previewGroup } from './requests';

type Alert = RulePreview['alerts'][number];
type Notified = RulePreview['notified'][number];

/** The maximum number of series that get a lane. The table also lists the alerts of the other series. */
const MAX_LANES = 8;
const TICKS = [0, 0.25, 0.5, 0.75, 1];

const when = (time: string) => timeText(Math.floor(Date.parse(time) / 1e3) * 1e3, currentZone());

/** The labels in which the alerts differ come first, because there is seldom room for all. */
function Series({ alert, all }: { alert: Alert; all: Alert[] }) {
  const { alertname = '', ...labels } = alert.labels;
  const differing = Object.entries(labels).filter(([name, value]) =>
    all.some((other) => other.labels[name] !== value),
  );
  return <LabelList labels={{ ...Object.fromEntries(differing), ...labels, __name__: alertname }} />;
}

function Timeline({ preview }: { preview: RulePreview }) {
  const [startMs, endMs] = [Date.parse(preview.start), Date.parse(preview.end)];
  const lanes = new Map<string, Alert[]>();
  for (const alert of [...preview.alerts].sort((a, b) => Number(!a.firedAt) - Number(!b.firedAt))) {
    const key = JSON.stringify(alert.labels);
    lanes.set(key, [...(lanes.get(key) ?? []), alert]);
  }
  const percent = (time: string) => (100 * Math.max(0, Date.parse(time) - startMs)) / (endMs - startMs);
  const bar = (state: string, from: string, to: string) => (
    <i class={state} style={{ right: `${100 - percent(to)}%`, width: `${percent(to) - percent(from)}%` }} />
  );
  return (
    <div class="firings" role="img" aria-label="Timeline of the alerts, which the table below lists">
      {[...lanes].slice(0, MAX_LANES).map(([key, alerts]) => (
        <div key={key}>
          {alerts[0] && <Series alert={alerts[0]} all={preview.alerts} />}
          <div class="lane">
            {alerts.map(({ activeAt, firedAt, endedAt }) => [
              activeAt !== firedAt && bar('pending', activeAt, firedAt ?? endedAt ?? preview.end),
              firedAt && bar('firing', firedAt, endedAt ?? preview.end),
            ])}
          </div>
        </div>
      ))}
      <p class="ticks faint">
        {TICKS.map((share) => (
          <span key={share}>{clockText(startMs + share * (endMs - startMs), currentZone()).slice(0, 5)}</span>
        ))}
      </p>
      <p class="faint">
        <i class="swatch pending" /> pending <i class="swatch firing" /> firing
        {lanes.size > MAX_LANES && ` · ${MAX_LANES} of ${count(lanes.size)} series`}
      </p>
    </div>
  );
}

function alertColumns({ end, alerts }: RulePreview): Column<Alert>[] {
  const firingMs = ({ firedAt, endedAt }: Alert) =>
    firedAt ? Date.parse(endedAt ?? end) - Date.parse(firedAt) : -1;
  const lasted = (alert: Alert) => {
    if (!alert.firedAt) return alert.endedAt ? 'no, only pending' : 'still pending';
    return alert.endedAt ? `for ${durationText(firingMs(alert))}` : 'still firing';
  };
  const began = ({ firedAt, activeAt }: Alert) => firedAt ?? activeAt;
  return [
    { title: 'Since', cell: (alert) => when(began(alert)), by: (alert) => Date.parse(began(alert)) },
    { title: 'Fired', cell: lasted, by: firingMs },
    { title: 'Alert', cell: (alert) => <Series alert={alert} all={alerts} /> },
  ];
}

const NOTIFIED: Column<Notified>[] = [
  {
    title: 'Receiver',
    cell: ({ receiver, person, isEscalation }) => (
      <bdi>{`${receiver}${person ? ` (${person})` : ''}${isEscalation ? ', as an escalation' : ''}`}</bdi>
    ),
  },
  { title: 'By', cell: ({ integration }) => integration ?? 'nothing: it has no integration' },
  { title: 'Times', cell: (row) => (row.integration ? count(row.count) : ''), figures: true },
  { title: 'First', cell: ({ first }) => when(first), wide: true },
];

/** Why the alerts would reach nobody, if that is known. */
function whyNobody({ hasConfiguration, fired, notified }: RulePreview): string | undefined {
  if (!hasConfiguration) return 'this tenant has no receivers';
  if (fired === 0 || notified.some(({ integration }) => integration)) return undefined;
  return notified.length > 0
    ? 'the alerts are routed to receivers without an integration'
    : 'the alerts are muted, or don’t last for the route’s group_wait';
}

interface PreviewProps {
  language: Language;
  text: string;
  /** Called before the link to the receivers is followed. */
  onLeave: () => void;
}

/**
 * Previews a rule group. Mount the component anew for each text. Unmounting aborts its request, which stops
 * the node's work.
 */
export function Preview({ language, text, onLeave }: PreviewProps) {
  const { data, error } = useRequest('preview', async (signal) => {
    const [response, external] = await Promise.all([
      previewGroup(language, text, signal),
      get<{ activeAlertmanagers: unknown[] }>('alertmanagers', {}, { signal }),
    ]);
    return { ...response, isForwarded: external.activeAlertmanagers.length > 0 };
  });
  if (error) return <ErrorMessage error={error} />;
  if (!data) return <Placeholder height={160}>Evaluating the last day…</Placeholder>;
  const { data: preview, warnings = [], isForwarded } = data;
  const { fired, onlyPending, alerts, notified, intervalMs } = preview;
  const nobody = !isForwarded && whyNobody(preview);
  return (
    <>
      <p role="status">
        <b>{fired > 0 ? `${plural(fired, 'alert')} would have fired` : 'No alert would have fired'}</b> in the
        last day, with an evaluation every {durationText(intervalMs)}.
        {onlyPending > 0 && ` ${plural(onlyPending, 'alert')} would only have been pending.`}
      </p>
      <Notes notes={warnings} />
      {nobody && (
        <div class="note warn">
          <StatusIcon state="warn" />
          <div>
            Nobody would be notified, because {nobody}.{' '}
            <a data-keeps-draft href={urlOf('notifications', { add: 'receiver' })} onClick={onLeave}>
              Add a receiver
            </a>
            ; your rule is kept meanwhile.
          </div>
        </div>
      )}
      {alerts.length > 0 && (
        <>
          <Timeline preview={preview} />
          <Table caption="Alerts" columns={alertColumns(preview)} rows={alerts} maxHeight={240} />
        </>
      )}
      {notified.length > 0 && (
        <>
          <h3>Who would have been notified</h3>
          <Table caption="Notifications" columns={NOTIFIED} rows={notified} maxHeight={240} />
          <p class="help faint">This assumes that nobody acknowledges or silences the alerts.</p>
        </>
      )}
      {isForwarded && <p class="help faint">Alerts are also sent to your external Alertmanagers.</p>}
    </>
  );
}
