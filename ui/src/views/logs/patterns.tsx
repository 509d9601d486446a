// Repeated lines, folded into patterns. A click filters by one.

import { useMemo, useState } from 'preact/hooks';
import { Sparkline } from '../../chart';
import { clamp } from '../../clamp';
import { Empty, IconButton, Notes, Placeholder } from '../../components';
import { quoted, withLineFilter } from '../../logs/logql';
import { getPatterns, type Pattern } from '../../logs/requests';
import { visible } from '../../logs/text';
import { gridOf, useRequest } from '../../query';
import type { Span } from '../../time';
import { count, formatValue, plural } from '../../units';
import { QueryError } from './query_error';
import { changeQuery } from './state';

const STEPS = 60;
const PAGE_PATTERNS = 100;
const MAX_SHOWN_LENGTH = 600;

function rowsOf(patterns: Pattern[], span: Span) {
  const { step } = gridOf(span, STEPS);
  const first = Math.floor(span.fromMs / 1e3 / step);
  const steps = Math.ceil(span.toMs / 1e3 / step) - first;
  // The response lists a pattern once for each level. These entries are merged, because a pattern's filter
  // finds the lines of all levels.
  const rows = new Map<string, { pattern: string; values: number[]; lines: number }>();
  for (const { pattern, samples } of patterns) {
    const row = rows.get(pattern) ?? { pattern, values: new Array(steps).fill(0), lines: 0 };
    rows.set(pattern, row);
    for (const [seconds, lines] of samples) {
      const at = clamp(Math.floor(seconds / step) - first, 0, steps - 1);
      row.values[at] = (row.values[at] ?? 0) + lines;
      row.lines += lines;
    }
  }
  return [...rows.values()].sort((a, b) => b.lines - a.lines);
}

function PatternText({ pattern }: { pattern: string }) {
  const parts = pattern.slice(0, MAX_SHOWN_LENGTH).split(/(<_>)/);
  return (
    <span class="line-text">
      {parts.map((part, at) =>
        part === '<_>' ? (
          <span key={at} class="varying">
            {part}
          </span>
        ) : (
          visible(part)
        ),
      )}
      {pattern.length > MAX_SHOWN_LENGTH && '…'}
    </span>
  );
}

export function Patterns({ query, span }: { query: string; span: Span }) {
  const { data, error, loading } = useRequest(
    JSON.stringify([query, span.fromMs, span.toMs]),
    async (signal) => {
      const { patterns, warnings } = await getPatterns(query, span, gridOf(span, STEPS).step, { signal });
      return { rows: rowsOf(patterns, span), warnings };
    },
  );
  const [shown, setShown] = useState(PAGE_PATTERNS);
  const total = useMemo(() => data?.rows.reduce((sum, { lines }) => sum + lines, 0) ?? 0, [data]);
  if (error && !loading) return <QueryError {...{ error, query }} />;
  if (!data) return <Placeholder height={240}>Looking for patterns…</Placeholder>;
  if (data.rows.length === 0) return <Empty>These lines have no patterns.</Empty>;
  const keep = (pattern: string) =>
    changeQuery((typed) => withLineFilter(typed, `|> ${quoted(pattern)}`), { tab: undefined });
  const exclude = (pattern: string) => changeQuery((typed) => withLineFilter(typed, `!> ${quoted(pattern)}`));
  return (
    <div class={`patterns ${loading ? 'loading' : ''}`}>
      <Notes notes={data.warnings} />
      <ul aria-label={plural(data.rows.length, 'pattern')}>
        {data.rows.slice(0, shown).map(({ pattern, values, lines }, at) => (
          <li key={at}>
            <b title={plural(lines, 'line')}>{formatValue(lines)}</b>
            <span class="faint">
              {lines < total / 100 ? '< 1 %' : `${Math.round((lines / total) * 100)} %`}
            </span>
            <Sparkline values={values} label="Its lines over time" />
            <button type="button" class="pattern" title="Show these lines" onClick={() => keep(pattern)}>
              <PatternText pattern={pattern} />
            </button>
            <IconButton icon="minus" label="Exclude these lines" onClick={() => exclude(pattern)} />
          </li>
        ))}
      </ul>
      {data.rows.length > shown && (
        <p class="list-end">
          <button type="button" class="link" onClick={() => setShown(shown + PAGE_PATTERNS)}>
            Show more of {count(data.rows.length)} patterns
          </button>
        </p>
      )}
    </div>
  );
}
