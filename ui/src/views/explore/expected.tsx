// The expected range of one series in Explore, and why its value is usual or unusual.

import { alertRule, callsAnomaly, oneLine, restricted } from '../../analysis/promql';
import { explain, keyOf } from '../../analysis/requests';
import type { Labels } from '../../api';
import { ErrorMessage, Notes, StatusIcon } from '../../components';
import { LabelList } from '../../labels';
import type { Grid, Line, Row } from '../../matrix';
import { queryRange, useRequest } from '../../query';
import { timeText } from '../../time';
import { count } from '../../units';
import { useUrlState } from '../../url_state';
import type { Zone } from '../../zone';

/**
 * The maximum number of series whose explanation is requested. One would not be enough, because the user may
 * have hidden the most unusual series.
 */
const MAX_EXPLAINED = 100;

export interface Band {
  lower: Line['values'];
  expected: Line['values'];
  upper: Line['values'];
}

export const isOutside = ({ lower, upper }: Band, value: number | null, at: number) =>
  value !== null && (value < (lower[at] ?? value) || value > (upper[at] ?? value));

function useBand(query: string, labels: Labels | undefined, grid: Grid) {
  const { params } = useUrlState();
  const read = params.get('read') ?? undefined;
  const key = labels && JSON.stringify([query, labels, grid, read, params.get('tenant')]);
  const { data, error, loading } = useRequest(key, async (signal) => {
    const request = (edge: keyof Band) =>
      queryRange(restricted(`anomaly_${edge}(${query})`, [labels ?? {}]), grid, { signal, with: { read } });
    const edges = await Promise.all([request('lower'), request('expected'), request('upper')]);
    const [lower, expected, upper] = edges.map(({ lines }) => lines[0]?.values);
    // The explanation returns the same notes, but with another function name and another position in the
    // query. Use its function name and remove the position, so that the duplicates have equal texts.
    const notes = edges[1].notes.map((note) =>
      note.replace(/ \(\d+:\d+\)$/, '').replace('anomaly_expected', 'anomaly_score'),
    );
    return { key, notes, band: lower && expected && upper && { lower, expected, upper } };
  });
  // Ignore a result with an earlier key, because it belongs to another series or to other steps.
  const current = data?.key === key ? data : undefined;
  return { band: current?.band, notes: current?.notes ?? [], isKnown: !!current, error, loading };
}

/** Loads the explanation of the most unusual of `rows` at `atMs`, and its band. Without rows, it loads nothing. */
export function useExpected(expression: string, rows: Row[], grid: Grid, atMs: number) {
  const { params } = useUrlState();
  const query = oneLine(expression);
  const isScore = callsAnomaly(query);
  const candidates = isScore ? [] : rows;
  const single = candidates.length === 1 ? candidates[0] : undefined;
  const asked = {
    query: single ? restricted(query, [single.labels]) : query,
    time: atMs / 1e3,
    limit: MAX_EXPLAINED,
    read: params.get('read') ?? undefined,
  };
  const key = candidates.length > 0 ? JSON.stringify([asked, params.get('tenant')]) : undefined;
  const { data, error, loading } = useRequest(key, async (signal) => ({
    ...(await explain(asked, signal)),
    atMs,
  }));
  const explained = error ? undefined : data;
  const byKey = new Map(candidates.map((row) => [keyOf(row.labels), row]));
  const explanation = explained?.series.find(({ metric }) => byKey.has(keyOf(metric)));
  const row = single ?? (explanation && byKey.get(keyOf(explanation.metric)));
  const drawn = useBand(query, row?.labels, grid);
  return {
    ...drawn,
    ...{ isScore, row, explained, explanation, among: rows.length },
    error: error ?? drawn.error,
    loading: loading || drawn.loading,
  };
}

type Loaded = ReturnType<typeof useExpected>;

function Sentence({ loaded: { explained, explanation, among }, zone }: { loaded: Loaded; zone: Zone }) {
  if (!explained) return null;
  const when = timeText(explained.atMs, zone);
  if (!explanation) {
    return (
      <p role="status">
        {explained.total > explained.series.length
          ? `At ${when}, the ${MAX_EXPLAINED} most unusual series are all hidden.`
          : `At ${when}, there is no value to explain.`}
      </p>
    );
  }
  const { score, sentence, metric } = explanation;
  const [state, verdict] =
    score === null
      ? (['unknown', 'No expected range'] as const)
      : Math.abs(score) > 1
        ? (['warn', score > 0 ? 'Unusually high' : 'Unusually low'] as const)
        : (['good', 'As expected'] as const);
  return (
    <div role="status">
      <p class="verdict">
        <StatusIcon state={state} />
        <b>
          {verdict} at {when}
        </b>
      </p>
      {among > 1 && (
        <p>
          <LabelList labels={metric} />{' '}
          <span class="faint">
            is {score === null ? 'one' : 'the least usual'} of {count(among)} series.
          </span>
        </p>
      )}
      <p>
        <bdi>{sentence}</bdi>
      </p>
    </div>
  );
}

interface ExpectedProps {
  loaded: Loaded;
  expression: string;
  colour: string;
  zone: Zone;
  /** Warnings that the view shows already. */
  shown: string[];
  /** Returns to the end of the range, if a point is chosen. */
  onEnd: (() => void) | undefined;
}

export function Expected({ loaded, expression, colour, zone, shown, onEnd }: ExpectedProps) {
  const { band, isKnown, isScore, explained, error, loading } = loaded;
  if (isScore) {
    return (
      <p class="faint">
        This query calls an <code>anomaly_</code> function already. Enter its argument to see the expected
        range.
      </p>
    );
  }
  const notes = [...new Set([...(explained?.warnings ?? []), ...loaded.notes])].filter(
    (note) => !shown.some((other) => other.startsWith(note)),
  );
  return (
    <section class={`analysis ${loading ? 'loading' : ''}`} aria-label="Expected range">
      {band && (
        <ul class="legend" style={{ '--series': colour }}>
          <li>
            <i class="swatch band" /> Expected range
          </li>
          <li>
            <i class="swatch expected" /> Expected value
          </li>
          <li>
            <i class="swatch unusual" /> Unusual
          </li>
        </ul>
      )}
      {error && <ErrorMessage error={error} />}
      {!explained && !error && loading && <p class="faint">Comparing with the past…</p>}
      <Sentence loaded={loaded} zone={zone} />
      {isKnown && !band && notes.length === 0 && (
        <p class="faint">The series has no expected range in this time range.</p>
      )}
      <Notes notes={notes} />
      {explained && (
        <p class="faint">
          Click the graph to explain another time{loaded.among > 1 && ', or a row for another series'}.{' '}
          {onEnd && (
            <button type="button" class="link" onClick={onEnd}>
              Explain the end of the range
            </button>
          )}
        </p>
      )}
      {explained && (
        <details>
          <summary>Alert when it is unusual</summary>
          <p class="faint">
            Add this line to the <code>rules</code> of a rule group. It watches every series of the query.
          </p>
          <pre class="rule">{alertRule(expression)}</pre>
        </details>
      )}
    </section>
  );
}
