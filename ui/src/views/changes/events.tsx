// Restarts, targets that went down or recovered, and alerts that started firing around a time.

import { nodeNow } from '../../clock';
import { ErrorMessage, type State, StatusIcon } from '../../components';
import { LOCAL, type Point, query, useRequest } from '../../query';
import { fullName } from '../../series';
import { clockText } from '../../time';
import { plural } from '../../units';
import type { Zone } from '../../zone';

const AROUND_MS = 10 * 60e3;

interface ChangeEvent {
  state: State;
  text: string;
}

const target = ({ labels }: Point) =>
  [labels['job'], labels['instance']].filter(Boolean).join(' · ') || fullName(labels);

/** Returns one event for each target, or a single summary if there are many. */
function describe(
  points: Point[],
  state: State,
  one: (who: string) => string,
  more: (count: string) => string,
): ChangeEvent[] {
  if (points.length <= 5) return points.map((point) => ({ state, text: one(target(point)) }));
  return [{ state, text: more(plural(points.length, 'target')) }];
}

async function eventsAround(atMs: number, signal: AbortSignal): Promise<ChangeEvent[]> {
  const end = Math.min(nodeNow(), atMs + AROUND_MS);
  if (end <= atMs - AROUND_MS) return [];
  const range = `[${Math.ceil((end - atMs + AROUND_MS) / 1e3)}s]`;
  const request = (expression: string) => query(expression, end, { signal, with: LOCAL });
  const [restarts, reboots, gone, back, alerts] = await Promise.all([
    request(`changes(process_start_time_seconds${range}) > 0`),
    request(`changes(node_boot_time_seconds${range}) > 0`),
    request(`up == 0 and max_over_time(up${range}) == 1`),
    request(`up == 1 and min_over_time(up${range}) == 0`),
    request(
      `count by (alertname) (count_over_time(ALERTS{alertstate="firing"}${range}) unless ALERTS{alertstate="firing"} offset ${range.slice(1, -1)})`,
    ),
  ]);
  return [
    ...describe(
      gone,
      'bad',
      (who) => `${who} went down.`,
      (all) => `${all} went down.`,
    ),
    ...describe(
      reboots,
      'warn',
      (who) => `${who} rebooted.`,
      (all) => `${all} rebooted.`,
    ),
    ...describe(
      restarts,
      'warn',
      (who) => `${who} restarted.`,
      (all) => `${all} restarted.`,
    ),
    ...describe(
      back,
      'good',
      (who) => `${who} was down and has recovered.`,
      (all) => `${all} were down and have recovered.`,
    ),
    ...alerts.map(
      ({ labels }): ChangeEvent => ({ state: 'warn', text: `Alert ${labels['alertname']} started firing.` }),
    ),
  ];
}

export function Events({ atMs, zone }: { atMs: number; zone: Zone }) {
  const { data, error } = useRequest(String(atMs), (signal) => eventsAround(atMs, signal));
  if (error) return <ErrorMessage error={error} />;
  if (!data?.length) return null;
  return (
    <section class="sheet">
      <h2>Events within ten minutes of {clockText(atMs, zone)}</h2>
      <ul class="events">
        {data.map(({ state, text }) => (
          <li key={text}>
            <StatusIcon state={state} />
            <bdi>{text}</bdi>
          </li>
        ))}
      </ul>
    </section>
  );
}
