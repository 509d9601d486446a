// Explore's graph with the analyzer's findings: the expected range of one series, and the series unlike the others.

import { useMemo } from 'preact/hooks';
import { restricted } from '../../analysis/promql';
import { findOutliers, keyOf, type Outliers } from '../../analysis/requests';
import { MAX_OUTLIERS, scoreText, Verdict } from '../../analysis/verdict';
import { Chart, type ChartProps } from '../../chart';
import { styleColourOf, variable } from '../../colours';
import { ErrorMessage, Notes } from '../../components';
import { LabelList } from '../../labels';
import type { Extend } from '../../layers';
import type { Matrix, Row } from '../../matrix';
import { queryRange, useRequest } from '../../query';
import { idOf, isDrawn, type SeriesSelection } from '../../selection';
import { timeMs } from '../../time';
import { formatValue } from '../../units';
import { setParams, useUrlState } from '../../url_state';
import { paramOf } from './choices';
import { type Band, Expected, isOutside, useExpected } from './expected';

/** Adds the lines of `rows` that the chart has left out because their peaks are low. */
function useLinesOf(rows: Row[], matrix: Matrix, expression: string) {
  const { params } = useUrlState();
  const read = params.get('read') ?? undefined;
  const missing = rows.filter(({ line }) => line === undefined).map(({ labels }) => labels);
  const query = missing.length > 0 ? restricted(expression, missing) : undefined;
  const key = query && JSON.stringify([query, matrix.grid, read, params.get('tenant')]);
  const { data, error, loading } = useRequest(key, async (signal) => ({
    key,
    ...(await queryRange(query ?? '', matrix.grid, { signal, with: { read } })),
  }));
  const added = data?.key === key ? data?.lines : undefined;
  const whole = useMemo(
    () => (added ? { ...matrix, lines: [...matrix.lines, ...added] } : matrix),
    [matrix, added],
  );
  return { matrix: whole, error, loading };
}

/** The index of a row's line, or -1. Lines that are hidden have no values. */
const lineOf = ({ lines }: Matrix, row: Row | undefined) =>
  lines.findIndex(({ labels, values }) => row && values.length > 0 && idOf(labels) === idOf(row.labels));

/**
 * Fades all lines except those in `stressed`, and draws the expected range of the line `focus` behind them.
 */
function layers(stressed: number[], focus: number, band: Band | undefined): Extend {
  return (lines, rest) => {
    const faded = stressed.length > 0 && { opacity: 0.2 };
    const behind = rest.map((layer) => ({ ...layer, ...faded }));
    const front = lines.map((layer, at) => ({ ...layer, ...(stressed.includes(at) ? { width: 2 } : faded) }));
    const line = lines[focus];
    if (!band || !line) return { layers: [...behind, ...front] };
    const { colour } = line;
    const unusual = line.top.map((value, at) => (isOutside(band, value ?? null, at) ? value : null));
    return {
      layers: [
        ...behind,
        { top: band.upper, base: band.lower, colour, opacity: 0.18 },
        { top: band.expected, colour, width: 1, dash: [4, 4] },
        ...front,
        { top: unusual, colour: variable('--bad'), dots: 6 },
      ],
    };
  };
}

interface OutlierListProps {
  outliers: Outliers;
  matrix: Matrix;
  rowOf: Map<string, Row>;
  index: number;
}

function OutlierList({ outliers: { unlike, compared, notes }, matrix, rowOf, index }: OutlierListProps) {
  const showOnly = (row: Row) =>
    setParams({ [paramOf('only', index)]: idOf(row.labels), [paramOf('without', index)]: undefined });
  return (
    <>
      <Verdict unlike={unlike.length} compared={compared} what="series">
        {unlike.slice(0, MAX_OUTLIERS).map(({ labels, score }) => {
          const row = rowOf.get(keyOf(labels));
          const line = lineOf(matrix, row);
          return (
            <li key={keyOf(labels)}>
              <i class="swatch" style={{ background: line < 0 ? 'var(--band)' : styleColourOf(line) }} />
              {row ? (
                <button
                  type="button"
                  class="link"
                  title="Show only this series"
                  onClick={() => showOnly(row)}
                >
                  <LabelList labels={labels} />
                </button>
              ) : (
                <LabelList labels={labels} />
              )}
              <span class="faint">{scoreText(score)}</span>
            </li>
          );
        })}
      </Verdict>
      <Notes notes={notes.filter((note) => !matrix.notes.includes(note))} />
    </>
  );
}

interface AnalysedChartProps {
  chart: ChartProps;
  expression: string;
  /** The query's position in the view. */
  index: number;
  selection: SeriesSelection;
}

export function AnalysedChart({ chart, expression, index, selection }: AnalysedChartProps) {
  const { params } = useUrlState();
  const { span, zone, unit } = chart;
  const { grid, rows } = chart.matrix;
  const [wantsBand, wantsOutliers] = [
    params.has(paramOf('expected', index)),
    params.has(paramOf('odd', index)),
  ];
  const atParam = paramOf('at', index);
  const givenMs = timeMs(params.get(atParam) ?? '', span.toMs, zone) ?? Number.NaN;
  const chosenMs = wantsBand && givenMs >= span.fromMs && givenMs <= span.toMs ? givenMs : undefined;
  const choose = (ms?: number) => setParams({ [atParam]: ms ? new Date(ms).toISOString() : undefined });
  const visible = wantsBand ? rows.filter(({ labels }) => isDrawn(labels, selection)) : [];
  const expected = useExpected(
    expression,
    visible,
    grid,
    chosenMs ?? (grid.start + (grid.count - 1) * grid.step) * 1e3,
  );

  const read = params.get('read') ?? undefined;
  const key = JSON.stringify([expression, span.fromMs, span.toMs, read, params.get('tenant')]);
  const outliers = useRequest(wantsOutliers ? key : undefined, (signal) =>
    findOutliers(expression, span, { read }, signal),
  );
  const rowOf = useMemo(() => new Map(rows.map((row) => [keyOf(row.labels), row])), [rows]);
  const unlike = (outliers.error ? [] : (outliers.data?.unlike ?? []))
    .slice(0, MAX_OUTLIERS)
    .flatMap(({ labels }) => rowOf.get(keyOf(labels)) ?? [])
    .filter(({ labels }) => isDrawn(labels, selection));

  const { band } = expected;
  const wanted = band && expected.row ? [expected.row, ...unlike] : unlike;
  const { matrix, error, loading } = useLinesOf(wanted, chart.matrix, expression);
  const focus = lineOf(matrix, expected.row);
  const stressed = wanted.map((row) => lineOf(matrix, row)).filter((line) => line >= 0);
  const extend = useMemo(() => layers(stressed, focus, band), [matrix, String(stressed), focus, band]);
  const describe = (step: number) => {
    const [lower, upper] = [band?.lower[step], band?.upper[step]];
    if (typeof lower !== 'number' || typeof upper !== 'number') return null;
    return `Expected: ${formatValue(lower, unit)} to ${formatValue(upper, unit)}`;
  };
  return (
    <>
      <div class={loading ? 'loading' : ''}>
        <Chart
          {...chart}
          {...{ matrix, extend, describe }}
          markMs={chosenMs}
          onPick={wantsBand ? choose : undefined}
        />
      </div>
      {error && <ErrorMessage error={error} />}
      {wantsBand && (
        <Expected
          {...{ expression, zone }}
          loaded={expected}
          colour={styleColourOf(Math.max(0, focus))}
          shown={matrix.notes}
          onEnd={chosenMs === undefined ? undefined : () => choose()}
        />
      )}
      {wantsOutliers && (
        <section class={`analysis ${outliers.loading ? 'loading' : ''}`} aria-label="Odd one out">
          {outliers.error ? (
            <ErrorMessage error={outliers.error} />
          ) : outliers.data ? (
            <OutlierList outliers={outliers.data} {...{ matrix, rowOf, index }} />
          ) : (
            <p class="faint">Comparing the series…</p>
          )}
        </section>
      )}
    </>
  );
}
