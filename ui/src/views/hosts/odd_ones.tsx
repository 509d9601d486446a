// The rows of a dashboard that are unlike the others in one of its columns.

import { findOutliers } from '../../analysis/requests';
import { MAX_OUTLIERS, scoreText, Verdict } from '../../analysis/verdict';
import type { Labels } from '../../api';
import { ErrorMessage, Notes } from '../../components';
import { LOCAL, type Loaded, useRequest } from '../../query';
import { shortened } from '../../series';
import type { Dashboard } from '../../standard_charts';
import type { Span } from '../../time';
import { urlOf, useUrlState } from '../../url_state';

/** The values of the labels that identify a row. */
const valuesOf = ({ by }: Dashboard, labels: Labels) => by.map((label) => labels[label] ?? '');

export const rowKey = (dashboard: Dashboard, labels: Labels) => JSON.stringify(valuesOf(dashboard, labels));

export const rowName = (dashboard: Dashboard, labels: Labels) =>
  valuesOf(dashboard, labels).filter(Boolean).join(' · ') || 'unnamed';

export const rowUrl = ({ id, by }: Dashboard, labels: Labels) =>
  urlOf('hosts', { kind: id, ...Object.fromEntries(by.map((label) => [`l.${label}`, labels[label] ?? ''])) });

interface OddOnes {
  /**
   * The odd rows by `rowKey`, with the highest score first. Each row lists the columns in which it is unlike
   * the others.
   */
  rows: Map<string, { labels: Labels; columns: { title: string; score: number }[] }>;
  compared: number;
  /** The titles of the columns whose series have no score. */
  skipped: string[];
  notes: string[];
}

export function useOddOnes(dashboard: Dashboard, span: Span): Loaded<OddOnes> {
  const { params } = useUrlState();
  const key = JSON.stringify([dashboard.id, span.fromMs, span.toMs, params.get('tenant')]);
  return useRequest(params.has('odd') ? key : undefined, async (signal) => {
    const columns = await Promise.all(
      dashboard.indicators.map(async ({ title, query }) => ({
        title,
        ...(await findOutliers(query, span, LOCAL, signal)),
      })),
    );
    const found = columns.flatMap(({ title, unlike }) => unlike.map((one) => ({ title, ...one })));
    const rows: OddOnes['rows'] = new Map();
    for (const { labels, title, score } of found.sort((a, b) => b.score - a.score)) {
      const row = rows.get(rowKey(dashboard, labels)) ?? { labels, columns: [] };
      row.columns.push({ title, score });
      rows.set(rowKey(dashboard, labels), row);
    }
    return {
      rows,
      compared: Math.max(...columns.map(({ compared }) => compared)),
      skipped: columns.filter(({ compared }) => compared === 0).map(({ title }) => title),
      notes: [...new Set(columns.flatMap(({ notes }) => notes))],
    };
  });
}

export function OddOnesList({ dashboard, loaded }: { dashboard: Dashboard; loaded: Loaded<OddOnes> }) {
  const { data, error, loading } = loaded;
  if (error) return <ErrorMessage error={error} />;
  if (!data) return loading ? <p class="faint loading">Comparing…</p> : null;
  const { rows, compared, skipped, notes } = data;
  return (
    <section class={`sheet analysis ${loading ? 'loading' : ''}`} aria-label="Odd one out">
      <Verdict unlike={rows.size} compared={compared} what={dashboard.title.toLowerCase()}>
        {[...rows].slice(0, MAX_OUTLIERS).map(([key, { labels, columns }]) => (
          <li key={key}>
            <a href={rowUrl(dashboard, labels)}>
              <bdi>{shortened(rowName(dashboard, labels), 60)}</bdi>
            </a>
            <span class="faint">
              {columns.map(({ title, score }) => `${title}: ${scoreText(score)}`).join(' · ')}
            </span>
          </li>
        ))}
      </Verdict>
      {compared > 0 && skipped.length > 0 && <p class="faint">Not compared: {skipped.join(', ')}.</p>}
      <Notes notes={notes} />
    </section>
  );
}
