// The Cardinality view: which metrics and labels have the most series and the most churn.

import { get } from '../api';
import { nodeNow } from '../clock';
import { Empty, ErrorMessage, Placeholder } from '../components';
import { defaultQuery } from '../default_query';
import type { Count, SpanChurn, Cardinality as Statistics } from '../openapi';
import { useRequest } from '../query';
import { shortened } from '../series';
import { clockText, currentZone, lengthText } from '../time';
import { count, formatValue, plural } from '../units';
import { urlOf, useUrlState } from '../url_state';
import type { Zone } from '../zone';

const LIMIT = 10;

/** `name=value` as a selector. */
const pairSelector = (pair: string) => {
  const at = pair.indexOf('=');
  return `count by (__name__) ({${pair.slice(0, at)}=${JSON.stringify(pair.slice(at + 1))}})`;
};

function Bars(props: {
  title: string;
  about: string;
  entries: Count[];
  all: number;
  link: (name: string) => string;
}) {
  const { title, about, entries, all, link } = props;
  if (entries.length === 0) return null;
  const max = Math.max(...entries.map(({ value }) => value));
  return (
    <section class="bars sheet">
      <h2>{title}</h2>
      <p class="faint">{about}</p>
      <ol>
        {entries.map(({ name, value }) => (
          <li key={name}>
            <a href={urlOf('explore', { q: link(name) })}>
              <bdi>{shortened(name, 80)}</bdi>
            </a>
            <span>
              {count(value)}
              {all > 0 && (
                <span class="faint"> · {((value / all) * 100).toFixed(value / all < 0.1 ? 1 : 0)} %</span>
              )}
            </span>
            <div class="length" style={{ width: `${(value / max) * 100}%` }} />
          </li>
        ))}
      </ol>
    </section>
  );
}

function Summary({ data }: { data: Statistics }) {
  const memory = Object.values(data.memoryInBytes).reduce((sum, bytes) => sum + bytes, 0);
  const perSample =
    data.flushedSamples > 0 ? `, ${(data.flushedBytes / data.flushedSamples).toFixed(1)} B each` : '';
  const figures: [string, string, string][] = [
    ['Active series', count(data.head.headStats.numSeries), 'in the last hour'],
    ['All series', count(data.registeredSeries), 'excluding ended series'],
    ['Series churn', count(data.churn.series), 'in the last day'],
  ];
  if (data.hasTotals) {
    figures.push(
      ['Memory for series', formatValue(memory, 'bytes'), 'across all tenants'],
      [
        'Stored samples',
        formatValue(data.headSamples + data.flushedSamples),
        `across all tenants${perSample}`,
      ],
    );
  }
  return (
    <dl class="summary">
      {figures.map(([name, value, about]) => (
        <div key={name}>
          <dt>{name}</dt>
          <dd>
            <b>{value}</b>
            <span class="faint">{about}</span>
          </dd>
        </div>
      ))}
    </dl>
  );
}

function Spans({ spans, zone }: { spans: SpanChurn[]; zone: Zone }) {
  if (spans.length < 2) return null;
  return (
    <details>
      <summary>Series over time</summary>
      <div class="scroll">
        <table>
          <thead>
            <tr>
              <th>Since</th>
              <th class="figures">Active</th>
              <th class="figures">Started</th>
              <th class="figures">Ended</th>
            </tr>
          </thead>
          <tbody>
            {spans.map(({ startTime, active, began, ended }) => (
              <tr key={startTime}>
                <td>
                  {clockText(startTime, zone)}{' '}
                  <span class="faint">{lengthText(nodeNow() - startTime)} ago</span>
                </td>
                <td class="figures">{count(active)}</td>
                <td class="figures">{count(began)}</td>
                <td class="figures">{count(ended)}</td>
              </tr>
            ))}
          </tbody>
        </table>
      </div>
    </details>
  );
}

export default function Cardinality() {
  const { params } = useUrlState();
  const tenant = params.get('tenant') ?? '';
  const { data, error } = useRequest(`cardinality ${tenant}`, (signal) =>
    get<Statistics>('status/cardinality', { limit: LIMIT }, { signal }),
  );
  if (error) return <ErrorMessage error={error} />;
  if (!data) return <Placeholder height={120}>Counting series… This can take a few seconds.</Placeholder>;
  const all = data.head.headStats.numSeries;
  const ofMetric = (name: string) => defaultQuery(name);
  const ofLabel = (name: string) => `topk(20, count by (${name}) ({${name}!=""}))`;
  return (
    <>
      <h1>Cardinality</h1>
      <p class="faint">
        Covers the {plural(data.shards, 'shard')} on this node. Every active series uses memory, even if it is
        never queried.
      </p>
      <Summary data={data} />
      {all === 0 && <Empty>No series received a sample in the last hour.</Empty>}
      <div class="columns">
        <Bars
          title="Metrics"
          about="by number of series"
          entries={data.head.seriesCountByMetricName}
          all={all}
          link={ofMetric}
        />
        <Bars
          title="Labels"
          about="by number of values; watch for IDs and addresses"
          entries={data.head.labelValueCountByLabelName}
          all={0}
          link={ofLabel}
        />
        <Bars
          title="Label pairs"
          about="by number of series"
          entries={data.head.seriesCountByLabelValuePair}
          all={all}
          link={pairSelector}
        />
        <Bars
          title="Churn"
          about="series that started or ended in the last day"
          entries={data.churn.seriesCountByMetricName}
          all={data.churn.series}
          link={ofMetric}
        />
      </div>
      <Spans spans={data.churn.spans} zone={currentZone()} />
    </>
  );
}
