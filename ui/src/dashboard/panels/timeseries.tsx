// The time series panel.

import { useMemo } from 'preact/hooks';
import { MAX_ROWS, momentText } from '../../tooltip';
import type { Json } from '../frame';
import { object } from '../read';
import { reducerName } from '../reducers';
import { withGaps } from '../transformations/samples';
import { type Context, calculated, columnsOf, isHidden, seriesColour, timesOf } from './fields';
import { keysOf, useIsolation, WithLegend } from './legend';
import { linksOf } from './links';
import { cutNote, strings } from './options';
import { type Drawn, paintLines } from './paint';
import { visible } from './palette';
import { NoData, type ViewProps } from './parts';
import { type Picture, Plot, Readout } from './plot';
import { scalesOf } from './scales';
import { aligned, linesOf, MAX_SERIES, repeatNote, type Series, stackingOf } from './series';
import { compare } from './sorting';
import { joined } from './units';

function rowsAt(all: Drawn[], stop: number, share: number | undefined, tooltip: Json) {
  const rows = all.flatMap(({ line, scale, colour }) => {
    const value = line.values[stop] ?? null;
    if (value === null || isHidden(line.column, 'tooltip') || (value === 0 && tooltip['hideZeros'] === true))
      return [];
    const height = (scale.position(line.top[stop] ?? Number.NaN) - scale.min) / (scale.max - scale.min);
    const distance = Math.abs(height - (share ?? Number.NaN));
    return [{ name: line.column.name, shown: line.column.show(value), colour, distance, isNearest: false }];
  });
  const nearest = [...rows].sort((a, b) => compare(a.distance, b.distance, false))[0];
  if (nearest && share !== undefined) nearest.isNearest = true;
  if (nearest?.isNearest && tooltip['mode'] === 'single') return [nearest];
  // A long list is truncated, so by default it is sorted with the largest values first.
  const order =
    tooltip['sort'] === 'asc' || tooltip['sort'] === 'desc'
      ? tooltip['sort']
      : rows.length > MAX_ROWS && 'desc';
  return order ? rows.sort((a, b) => compare(a.shown.value, b.shown.value, order === 'desc')) : rows;
}

/**
 * Returns the exemplars to draw. Stacked and transformed lines get none, because they aren't drawn at their
 * real values.
 */
function exemplarsOf(all: Drawn[]): NonNullable<Picture['exemplars']> {
  const placed = all.flatMap(({ line: { column }, scale }) => {
    if (stackingOf(column.custom) !== 'none' || column.custom['transform']) return [];
    return (column.field.exemplars ?? []).map((exemplar) => ({
      exemplar,
      text: joined(column.show(exemplar.value)),
      position: scale.position(exemplar.value),
      axis: scale,
    }));
  });
  const share = ({ position, axis }: (typeof placed)[number]) =>
    (position - axis.min) / (axis.max - axis.min);
  return placed.sort((a, b) => share(b) - share(a));
}

function pictureOf(
  series: Series[],
  times: number[],
  tooltip: Json,
  { theme, zone, interpolate }: Context,
): Picture {
  const lines = linesOf(series, times);
  const scales = scalesOf(lines, zone);
  for (const scale of scales.values()) scale.title = interpolate(scale.title ?? '');
  const drawn = lines.flatMap((line) => {
    const scale = scales.get(line.scale);
    return scale ? [{ line, scale, colour: visible(seriesColour(line.column), theme) }] : [];
  });
  return {
    stops: times,
    axes: [...scales.values()],
    hasGrid: true,
    overhang: 3,
    exemplars: exemplarsOf(drawn),
    paint: (canvas) => paintLines(drawn, times, canvas, theme),
    tooltip: (stop, share) => (
      <Readout heading={momentText(times[stop] ?? 0, zone)} rows={rowsAt(drawn, stop, share, tooltip)} />
    ),
    series: series.map(({ column, values }) => ({ name: column.name, times, values })),
  };
}

function omissionOf(series: Series[]): string {
  const isInfinite = series.some(({ values }) => values.includes(Infinity) || values.includes(-Infinity));
  return repeatNote(series) || (isInfinite ? 'Infinite values are not drawn.' : '');
}

function prepared({ panel, options, frames, context }: ViewProps) {
  const columns = columnsOf(panel, frames.map(withGaps), context).filter(
    ({ field, frame }) => (field.type === 'number' || field.type === 'boolean') && timesOf(frame)?.length,
  );
  const { times, series } = aligned(columns.slice(0, MAX_SERIES));
  const keys = keysOf(series.map(({ column }) => column.name));
  const calcs = [...new Set(strings(object(options['legend'])['calcs']))];
  const entries = series.flatMap(({ column }, at) => {
    if (isHidden(column, 'legend')) return [];
    const figures = calcs
      .map((id) => calculated(column, id))
      .map((shown) => ({ ...shown, text: joined(shown) || '–' }));
    const links = column.config['links']
      ? linksOf(column, calculated(column, 'lastNotNull'), undefined, context)
      : [];
    return [
      {
        key: keys[at] ?? '',
        name: column.name,
        colour: visible(seriesColour(column), context.theme),
        figures,
        links,
      },
    ];
  });
  const usual = keys.filter((_, at) => series[at] && !isHidden(series[at].column, 'viz'));

  const note = cutNote(series.length, columns.length, 'series') || omissionOf(series);
  return { times, series, keys, usual, entries, titles: calcs.map(reducerName), note };
}

export function TimeSeries(view: ViewProps) {
  const { panel, options, frames, context } = view;
  const { times, series, keys, usual, entries, titles, note } = useMemo(
    () => prepared(view),
    [panel, frames, context],
  );
  const [shown, onPick] = useIsolation(keys, usual);
  const picture = useMemo(
    () =>
      pictureOf(
        series.filter((_, at) => shown.has(keys[at] ?? '')),
        times,
        object(options['tooltip']),
        context,
      ),
    [series, shown],
  );
  if (series.length === 0) {
    const hasRows = frames.some(({ fields }) => fields[0]?.values.length);
    return <NoData {...view} text={hasRows ? 'The data has no numbers over time' : ''} />;
  }
  const legend = {
    entries: entries.map((entry) => ({ ...entry, isOff: !shown.has(entry.key) })),
    titles,
    onPick,
  };
  return (
    <WithLegend {...{ view, legend, note }}>{(room) => <Plot picture={picture} view={room} />}</WithLegend>
  );
}
