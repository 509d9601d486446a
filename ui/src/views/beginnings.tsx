// What to ask, for who doesn't know yet.

import { get } from '../api';
import { addressOf } from '../place';
import { useAnswer } from '../query';
import { firstQuestion } from '../questions';
import { recent } from '../recent';
import { count } from '../units';

interface Head {
  seriesCountByMetricName: { name: string; value: number }[];
}

const IDEAS: [string, string][] = [
  ['Which targets are down?', 'up == 0'],
  [
    'How many cores does each host use?',
    'sum by (instance) (rate(node_cpu_seconds_total{mode!~"idle|iowait"}[5m]))',
  ],
  [
    'Which disks are full in a day, if it goes on like this?',
    'predict_linear(node_filesystem_avail_bytes[6h], 86400) < 0',
  ],
  ['How long do requests take?', 'sum by (le) (rate(quorate_http_request_duration_seconds_bucket[5m]))'],
];

function Questions({
  title,
  list,
}: {
  title: string;
  list: { query: string; text?: string; note?: string }[];
}) {
  if (list.length === 0) return null;
  return (
    <section class="sheet">
      <h2>{title}</h2>
      <ul class="questions">
        {list.map(({ query, text, note }) => (
          <li key={query}>
            <a href={addressOf('explore', { q: query })}>
              {text && <span>{text}</span>}
              {!note && <code>{query}</code>}
            </a>
            {note && <span class="faint">{note}</span>}
          </li>
        ))}
      </ul>
    </section>
  );
}

export function Beginnings() {
  const { data } = useAnswer('largest', (signal) => get<Head>('status/tsdb', { limit: 8 }, { signal }));
  const largest = data?.seriesCountByMetricName ?? [];
  return (
    <div class="beginnings">
      <Questions title="Asked before" list={recent().map((query) => ({ query }))} />
      <Questions title="Ideas" list={IDEAS.map(([text, query]) => ({ text, query }))} />
      <Questions
        title="Metrics with the most series"
        list={largest.map(({ name, value }) => ({
          text: name,
          query: firstQuestion(name),
          note: `${count(value)} series`,
        }))}
      />
    </div>
  );
}
