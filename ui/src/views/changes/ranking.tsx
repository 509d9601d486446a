// The result of a diagnosis: its subject, and the lines and series that changed with it.

import { withoutStrings } from '../../analysis/promql';
import type { Change, Kind } from '../../analysis/requests';
import { Empty, Notes } from '../../components';
import { LabelList } from '../../labels';
import type { Diagnosis } from '../../openapi';
import { Links } from '../../related_links';
import { shortened } from '../../series';
import { clockText, timeText } from '../../time';
import { boundUnitOf, count, formatValue, plural, type Unit, unitOf } from '../../units';
import { setParams, urlOf, useUrlState } from '../../url_state';
import type { Zone } from '../../zone';
import { onsetText, referenceOf, Shape } from './onset';
import { Patterns } from './patterns';

const KINDS: Record<Kind, string> = {
  errors: 'Errors',
  latency: 'Latency',
  load: 'Load',
  resources: 'Resources',
  other: 'Other',
};

const iso = (seconds: number) => new Date(seconds * 1e3).toISOString();

const exploreUrl = (query: string, { start, end }: Diagnosis) =>
  urlOf('explore', { q: query, from: iso(start), to: iso(end) });

function Folded({ change: { similar, similarCount }, diagnosis }: { change: Change; diagnosis: Diagnosis }) {
  if (similarCount === 0) return null;
  return (
    <details>
      <summary>{count(similarCount)} more changed alike</summary>
      <ul>
        {similar.map((query) => (
          <li key={query}>
            <a href={exploreUrl(query, diagnosis)}>
              <bdi>{shortened(query, 240)}</bdi>
            </a>
          </li>
        ))}
        {similarCount > similar.length && (
          <li class="faint">And {count(similarCount - similar.length)} more.</li>
        )}
      </ul>
    </details>
  );
}

/**
 * Returns what was compared for a series, and its unit. A counter is compared as a rate, and a histogram as a
 * quantile or a mean. The labels alone don't show this.
 */
function measureOf({ query, before, after }: Change): { measure?: string; unit: Unit } {
  const code = withoutStrings(query);
  const rank = /^histogram_quantile\(([\d.]+)/.exec(code)?.[1];
  if (rank) return { measure: `p${formatValue(Number(rank) * 100)}`, unit: boundUnitOf(code) };
  if (/^histogram_avg\(|^rate\([^(]*_sum\b[^(]*\) \/ rate\([^(]*_count\b[^(]*\)$/.test(code))
    return { measure: 'mean', unit: boundUnitOf(code) };
  const isRate = /\brate\(/.test(code);
  if (code.startsWith('histogram_count(')) return { measure: 'count', unit: isRate ? '/s' : 'plain' };
  const unit = unitOf(code, { rows: [{ max: Math.max(before, after) }] });
  return isRate ? { measure: 'rate', unit } : { unit };
}

function Row({ change, diagnosis, zone }: { change: Change; diagnosis: Diagnosis; zone: Zone }) {
  const { metric, query, kind, presence, correlation, before, after, onset } = change;
  const isSubject = change === diagnosis.subject;
  const { measure, unit } = measureOf(change);
  return (
    <li class="change">
      <div class="what">
        <a href={exploreUrl(query, diagnosis)} title={`Open in Explore: ${shortened(query, 500)}`}>
          {Object.keys(metric).length > 0 ? <LabelList labels={metric} max={60} /> : 'The expression'}
        </a>
        {!isSubject && <p class="faint">{[KINDS[kind], measure].filter(Boolean).join(' · ')}</p>}
      </div>
      <Shape values={change.values} label="The series over the compared range" diagnosis={diagnosis} />
      <p class="from-to">
        {!presence && (
          <>
            {formatValue(before, unit)} <span aria-hidden="true">→</span>
            <span class="unseen">to</span>{' '}
          </>
        )}
        <b>{presence ?? formatValue(after, unit)}</b>
      </p>
      <p class="when">
        <span title={timeText(onset * 1e3, zone)}>
          {isSubject ? `at ${clockText(onset * 1e3, zone)}` : onsetText(onset, diagnosis)}
        </span>
        {!isSubject && <span class="faint">correlation {correlation.toFixed(2).replace('-', '−')}</span>}
      </p>
      <Folded change={change} diagnosis={diagnosis} />
    </li>
  );
}

function KindFilter({ changes, chosen }: { changes: Change[]; chosen: string | undefined }) {
  const kinds = Object.entries(KINDS).flatMap(([kind, title]) => {
    const found = changes.filter((change) => change.kind === kind).length;
    return found > 0 || kind === chosen ? [{ kind, title, found }] : [];
  });
  return (
    <div class="choice" role="group" aria-label="Kind of series">
      {[{ kind: undefined, title: 'All', found: changes.length }, ...kinds].map(({ kind, title, found }) => (
        <button
          key={title}
          type="button"
          aria-pressed={kind === chosen}
          onClick={() => setParams({ kind }, { replace: true })}
        >
          {title} {found}
        </button>
      ))}
    </div>
  );
}

/**
 * Returns the doubts, and then the other warnings. The node repeats each doubt as a warning for clients that
 * don't read doubts.
 */
function notesOf({ doubts = [], warnings }: Diagnosis): string[] {
  const messages = doubts.map(({ message }) => message);
  return [
    ...messages.map((message) => `Unsure: ${message}.`),
    ...warnings.filter((warning) => !messages.includes(warning)),
  ];
}

/** Shows the result in words, the doubts about it, and the links to the subject's lines and traces. */
export function Answer({ diagnosis }: { diagnosis: Diagnosis }) {
  const { answer, related = {}, start, end } = diagnosis;
  return (
    <section class="answer" aria-label="Answer">
      <p dir="auto">{answer}</p>
      <p class="related-links">
        <Links related={related} span={{ fromMs: start * 1e3, toMs: end * 1e3 }} />
      </p>
      <Notes notes={notesOf(diagnosis)} />
    </section>
  );
}

export function Ranking({ diagnosis, zone }: { diagnosis: Diagnosis; zone: Zone }) {
  const { subject, changes, compared, logs, start, end } = diagnosis;
  const given = useUrlState().params.get('kind');
  const chosen = Object.keys(KINDS).find((kind) => kind === given);
  const shown = changes.filter(({ kind }) => !chosen || kind === chosen);
  const title = subject ? 'Changed with it' : 'Changed at that time';
  return (
    <>
      {subject && (
        <section class="sheet" aria-label="Subject">
          <ul>
            <Row change={subject} diagnosis={diagnosis} zone={zone} />
          </ul>
        </section>
      )}
      {logs && <Patterns logs={logs} diagnosis={diagnosis} zone={zone} />}
      <section class="sheet ranking" aria-label={title}>
        <header>
          <h2>{title}</h2>
          {changes.length > 0 && <KindFilter changes={changes} chosen={chosen} />}
        </header>
        <p class="help faint">
          Compared {plural(compared, 'series', 'series')} from {timeText(start * 1e3, zone)} to{' '}
          {timeText(end * 1e3, zone)}.{' '}
          {shown.length > 0 &&
            `The best match is first. Each chart has its own scale, and its dashed line is at ${clockText(referenceOf(diagnosis) * 1e3, zone)}.`}
        </p>
        {shown.length > 0 ? (
          <ol>
            {shown.map((change) => (
              <Row key={change.query} {...{ change, diagnosis, zone }} />
            ))}
          </ol>
        ) : (
          <Empty>
            No series {changes.length > 0 && 'of this kind '}
            {title.toLowerCase()}.
          </Empty>
        )}
      </section>
    </>
  );
}
