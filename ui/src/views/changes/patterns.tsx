// The patterns of log lines that are new or far more frequent since a change.

import { Empty } from '../../components';
import { logsUrl } from '../../logs/links';
import type { Diagnosis, LogChanges, PatternChange } from '../../openapi';
import { shortened } from '../../series';
import { timeText } from '../../time';
import { count, plural } from '../../units';
import type { Zone } from '../../zone';
import { onsetText, Shape } from './onset';

const MAX_SHOWN_CHARS = 400;
/** Further patterns are collapsed, which keeps the series in sight. */
const OPEN_PATTERNS = 5;

const linesUrl = (query: string, { start, end }: Diagnosis) =>
  logsUrl(query, { fromMs: start * 1e3, toMs: end * 1e3 });

function Folded({ change, diagnosis }: { change: PatternChange; diagnosis: Diagnosis }) {
  const { similar, similarCount, example } = change;
  return (
    <details>
      <summary>
        {similarCount > 0 ? `Example, and ${plural(similarCount, 'pattern')} that came with it` : 'Example'}
      </summary>
      <p class="example">
        <bdi>{example}</bdi>
      </p>
      <ul>
        {similar.map(({ pattern, service, query, after }) => (
          <li key={query}>
            <span class="faint">
              <bdi>{service}</bdi> · {plural(after, 'line')}
            </span>{' '}
            <a href={linesUrl(query, diagnosis)}>
              <bdi>{shortened(pattern, MAX_SHOWN_CHARS)}</bdi>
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

function Row({ change, diagnosis, zone }: { change: PatternChange; diagnosis: Diagnosis; zone: Zone }) {
  const { pattern, service, level, query, before, after, expected, onset, values } = change;
  return (
    <li class="change">
      <div class="what">
        <a class="pattern" href={linesUrl(query, diagnosis)} title="Show these lines">
          <bdi>{shortened(pattern, MAX_SHOWN_CHARS) || '(an empty line)'}</bdi>
        </a>
        <p class="faint">
          <bdi>{service}</bdi> · <bdi>{level}</bdi>
        </p>
      </div>
      <Shape values={values} label="The lines over the compared range" diagnosis={diagnosis} />
      <p class="from-to">
        <b>{plural(after, 'line')}</b>
        <br />
        <span class="faint">
          {before === 0 ? 'new' : `${count(Math.ceil(expected))} expected, ${count(before)} before`}
        </span>
      </p>
      <p class="when">
        <span title={timeText(onset * 1e3, zone)}>{onsetText(onset, diagnosis)}</span>
      </p>
      <Folded change={change} diagnosis={diagnosis} />
    </li>
  );
}

export function Patterns({ logs, diagnosis, zone }: { logs: LogChanges; diagnosis: Diagnosis; zone: Zone }) {
  const { patterns, compared, start, end } = logs;
  const rows = patterns.map((change) => <Row key={change.query} {...{ change, diagnosis, zone }} />);
  return (
    <section class="sheet ranking" aria-label="Changed in the logs">
      <header>
        <h2>Changed in the logs</h2>
      </header>
      <p class="help faint">
        Compared {plural(compared, 'line')} from {timeText(start * 1e3, zone)} to {timeText(end * 1e3, zone)}.{' '}
        {rows.length > 0 && 'These patterns are new or far more frequent. The likeliest cause is first.'}
      </p>
      {rows.length > 0 ? (
        <ol>{rows.slice(0, OPEN_PATTERNS)}</ol>
      ) : (
        <Empty>No pattern is new or far more frequent.</Empty>
      )}
      {rows.length > OPEN_PATTERNS && (
        <details class="further">
          <summary>{plural(rows.length - OPEN_PATTERNS, 'less likely pattern')}</summary>
          <ol start={OPEN_PATTERNS + 1}>{rows.slice(OPEN_PATTERNS)}</ol>
        </details>
      )}
    </section>
  );
}
