// The exemplars of a histogram or of a TraceQL metrics query, on and below its chart.

import { useMemo } from 'preact/hooks';
import type { ApiResponse } from '../../api';
import type { Matrix } from '../../matrix';
import type { SeriesExemplars } from '../../openapi';
import type { Area } from '../../paint';
import { requestQuery, useRequest } from '../../query';
import { clockText, type TimeRange } from '../../time';
import { BUCKET, traceFunctionOf } from '../../trace_metrics';
import { type Exemplar, exemplarsOf, keepsUnit } from '../../traces/exemplars';
import { exemplarTitle, MAX_LISTED, Markers, placed, traceLink } from '../../traces/markers';
import { boundUnitOf, formatValue, type Unit } from '../../units';
import { useUrlState } from '../../url_state';

interface ExemplarsProps {
  area: Area;
  matrix: Matrix;
  expression: string;
  time: TimeRange;
  isHeat: boolean;
  /** The unit of the chart's axis. */
  unit: Unit;
}

/**
 * Moves each exemplar to the bound of its bucket. In TraceQL's histograms, an exemplar's value is the
 * bucket's count, but a heatmap's axis shows the bounds.
 */
const atBounds = (exemplars: Exemplar[]) =>
  exemplars.map((one) => ({ ...one, value: Number(one.labels[BUCKET]) })).sort((a, b) => b.value - a.value);

export function Exemplars({ area, matrix, expression, time, isHeat, unit }: ExemplarsProps) {
  const { params } = useUrlState();
  const traced = traceFunctionOf(expression);
  const wanted = {
    query: expression,
    start: time.fromMs / 1e3,
    end: time.toMs / 1e3,
    read: params.get('read') ?? undefined,
  };
  const isAsked = !traced && (isHeat || keepsUnit(expression));
  const key = isAsked ? JSON.stringify([wanted, params.get('tenant')]) : undefined;
  const { data, error } = useRequest(key, async (signal) => {
    const response = await requestQuery('query_exemplars', wanted, { signal });
    return response.status === 204 ? [] : ((await response.json()) as ApiResponse<SeriesExemplars[]>).data;
  });
  const exemplars = useMemo(() => {
    if (traced) return isHeat ? atBounds(matrix.exemplars ?? []) : (matrix.exemplars ?? []);
    return exemplarsOf(data ?? [], isHeat ? [{}] : matrix.lines.map(({ labels }) => labels));
  }, [data, matrix, isHeat]);
  const places = useMemo(() => {
    const bounds = isHeat && matrix.heat?.bounds;
    // Converts a value to a position on the axis. On a heatmap's axis, the position is the index of the
    // value's bucket.
    const levelOf = (value: number) =>
      bounds ? bounds.filter((bound) => bound < value).length + 0.5 : value;
    return placed(
      exemplars.map((exemplar) => ({ exemplar, y: area.y(levelOf(exemplar.value)) })),
      area,
    );
  }, [exemplars, area]);
  if (error) return <p class="help faint">Exemplars could not be loaded: {error.message}</p>;
  if (places.length === 0) return null;
  const valueText = ({ value }: Exemplar) =>
    `${traced && isHeat ? '≤ ' : ''}${formatValue(value, traced ? unit : boundUnitOf(expression))}`;
  // Many spans share the value of their step or bucket, so only the time tells them apart.
  const isCounted = traced && /^(rate|count|histogram|compare)/.test(traced.name);
  const listed = exemplars.filter(({ traceId }) => traceId).slice(0, MAX_LISTED);
  return (
    <>
      <Markers
        markers={places.map((place) => ({ ...place, text: valueText(place.exemplar) }))}
        zone={time.zone}
      />
      <p class="help faint exemplars">
        <span>
          ◆ Exemplars{places.some(({ isAbove }) => isAbove) && ', ▲ above the axis'}.{' '}
          {listed.length > 0 && 'Click one to open its trace. The highest:'}
        </span>
        {listed.map((one, at) => (
          <a key={at} href={traceLink(one)} title={exemplarTitle(one, valueText(one), time.zone)}>
            {isCounted ? clockText(one.atMs, time.zone) : valueText(one)}
          </a>
        ))}
      </p>
    </>
  );
}
