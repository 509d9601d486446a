// The bar chart and the histogram.

import { useMemo } from 'preact/hooks';
import { extent } from '../../extent';
import type { Json } from '../frame';
import { list, number, object, text } from '../read';
import { reducerName } from '../reducers';
import { bucketsOf } from './buckets';
import { type Column, calculated, columnsOf, isHidden, seriesColour } from './fields';
import { keysOf, WithLegend } from './legend';
import { cutNote, isFiniteNumber, strings } from './options';
import { css, visible } from './palette';
import { exact, fittedNames, NoData, type ViewProps } from './parts';
import { type Picture, Plot, Readout } from './plot';
import { labelled, linearAxis, roundStep } from './scales';
import { MAX_SERIES } from './series';
import { TimeSeries } from './timeseries';
import { format, joined } from './units';

const MAX_BARS = 500;

const isDrawn = (column: Column) =>
  column.field.type === 'number' && column.field.values.length > 0 && !isHidden(column, 'viz');

function legendOf(columns: Column[], { context }: ViewProps, calcs: string[] = []) {
  const keys = keysOf(columns.map(({ name }) => name));
  const entries = columns.map((column, at) => ({
    key: keys[at] ?? '',
    name: column.name,
    colour: visible(seriesColour(column), context.theme),
    figures: calcs
      .map((id) => calculated(column, id))
      .map((shown) => ({ ...shown, text: joined(shown) || '–' })),
  }));
  return { entries, titles: calcs.map(reducerName) };
}

/**
 * Converts a bar chart over time into a time series panel. Several series that aren't stacked are drawn as
 * points, because their bars would hide each other.
 */
function overTime(panel: Json, isSingle: boolean): Json {
  const config = object(panel['fieldConfig']);
  const mode = object(panel['options'])['stacking'];
  const isStacked = mode === 'normal' || mode === 'percent';
  const properties = [
    { id: 'custom.drawStyle', value: isStacked || isSingle ? 'bars' : 'points' },
    { id: 'custom.stacking', value: { mode: isStacked ? mode : 'none' } },
  ];
  const overrides = [...list(config['overrides']), { matcher: { id: 'numeric' }, properties }];
  return { ...panel, fieldConfig: { ...config, overrides } };
}

/** Returns the bars of a category, each with its start and its end. */
function barsOf(columns: Column[], row: number, stacking: unknown) {
  const values = columns.map(({ field }) => field.values[row] ?? null);
  const sizes = values.map((value) => (isFiniteNumber(value) ? value : 0));
  const total = stacking === 'percent' ? sizes.reduce((sum, size) => sum + Math.abs(size), 0) || 1 : 1;
  const ends = { up: 0, down: 0 };
  return columns.map((column, at) => {
    const size = (sizes[at] ?? 0) / total;
    const side = size < 0 ? 'down' : 'up';
    const from = stacking === 'normal' || stacking === 'percent' ? ends[side] : 0;
    ends[side] = from + size;
    return { name: column.name, shown: column.show(values[at] ?? null), from, to: from + size };
  });
}

/** The bar chart. Categories are listed from top to bottom, so that their names can be read at any width. */
export function BarChart(view: ViewProps) {
  const { panel, options, frames, context } = view;
  const all = useMemo(() => columnsOf(panel, frames, context), [panel, frames, context]);
  const named = (column: Column) => [column.name, column.field.name].includes(text(options['xField']));
  const x =
    all.find(named) ??
    all.find(({ field }) => field.type === 'string') ??
    all.find(({ field }) => field.type === 'time');
  const isSingle = all.filter(isDrawn).length === 1;
  const timed = useMemo(() => overTime(panel, isSingle), [panel, isSingle]);
  if (x?.field.type === 'time')
    return <TimeSeries {...view} panel={timed} options={object(timed['options'])} />;
  const drawn = all.filter((column) => column !== x && column.frame === x?.frame && isDrawn(column));
  const columns = drawn.slice(0, MAX_BARS);
  if (!x || columns.length === 0) return <NoData {...view} />;
  const isStacked = options['stacking'] === 'normal' || options['stacking'] === 'percent';
  const groups = x.field.values
    .slice(0, Math.floor(MAX_BARS / columns.length))
    .map((value, row) => ({ name: joined(x.show(value)), bars: barsOf(columns, row, options['stacking']) }));
  const [min, max] = extent([[0], ...groups.map(({ bars }) => bars.map(({ to }) => to))]);
  const percent = (size: number) => `${(size / (max - min || 1)) * 100}%`;
  const note =
    cutNote(groups.length * columns.length, x.field.values.length * drawn.length, 'bars') ||
    cutNote(1, frames.length, 'results');
  const lines = groups.flatMap(({ name, bars }) =>
    isStacked ? [{ name, bars }] : bars.map((bar, at) => ({ name: at === 0 ? name : '', bars: [bar] })),
  );
  const names = fittedNames(
    lines.map(({ name }) => name),
    12,
    view.width * 0.3,
  );
  const chart = ({ width, height }: ViewProps) => (
    <div
      class="dp-bars dp-scroll dp-categories"
      style={{ width: `${width}px`, height: `${height}px` }}
      tabIndex={0}
    >
      {lines.map(({ name, bars }, line) => (
        <div key={line}>
          <bdi class="faint" title={name}>
            {names[line]}
          </bdi>
          <span class="dp-bar">
            {bars.map(({ name: series, shown, from, to }, at) => (
              <i
                key={at}
                style={{
                  left: percent(Math.min(from, to) - min),
                  width: percent(Math.abs(to - from)),
                  background: css(visible(shown.colour, context.theme)),
                }}
                {...exact(shown.value, series)}
              />
            ))}
          </span>
          <b>{bars.map(({ shown }) => joined(shown) || '–').join(' · ')}</b>
        </div>
      ))}
    </div>
  );
  return (
    <WithLegend
      view={view}
      legend={legendOf(columns, view, strings(object(options['legend'])['calcs']))}
      note={note}
    >
      {chart}
    </WithLegend>
  );
}

function histogramOf(view: ViewProps) {
  const { panel, options, frames, context } = view;
  const all = columnsOf(panel, frames, context).filter(isDrawn);
  const isCombined = options['combine'] === true;
  const columns = isCombined ? all : all.slice(0, MAX_SERIES);
  const range = extent(columns.map(({ field }) => field.values));
  const unit = columns[0]?.unit ?? '';
  const size =
    number(options['bucketSize']) ||
    roundStep((range[1] - range[0]) / (number(options['bucketCount']) || 30) || 1, unit);
  const buckets = bucketsOf(range, size, number(options['bucketOffset']));
  const { entries } = legendOf(
    isCombined ? columns.slice(0, 1).map((first) => ({ ...first, name: 'Count' })) : columns,
    view,
  );
  const counts = entries.map(() => new Array<number>(buckets.count).fill(0));
  columns.forEach(({ field }, at) => {
    const own = counts[isCombined ? 0 : at] ?? [];
    for (const place of field.values.filter(isFiniteNumber).map(buckets.placeOf))
      own[place] = (own[place] ?? 0) + 1;
  });
  const stops = Array.from({ length: buckets.count }, (_, place) => buckets.edge(place + 0.5));
  const axis = linearAxis(0, Math.max(2, extent(counts)[1] * 1.08), 'short', 'UTC');
  const picture: Picture = {
    stops,
    xAxis: linearAxis(buckets.edge(0), buckets.edge(buckets.count), unit, context.zone),
    axes: [{ ...axis, ticks: (count) => axis.ticks(count).filter(({ at }) => Number.isInteger(at)) }],
    hasGrid: true,
    paint({ ctx, x, y }) {
      entries.forEach(({ colour }, at) => {
        ctx.fillStyle = css(colour, entries.length > 1 ? 0.5 : 0.85);
        counts[at]?.forEach((count, place) => {
          const [left, right] = [x(buckets.edge(place)), x(buckets.edge(place + 1))];
          ctx.fillRect(left, y(count, axis), Math.max(1, right - left - 1), y(0, axis) - y(count, axis));
        });
      });
    },
    tooltip(stop) {
      const rows = entries.flatMap(({ name, colour }, at) => {
        const value = counts[at]?.[stop];
        return value ? [{ name, colour, shown: { ...format(value, '', 0, 'UTC'), value, colour } }] : [];
      });
      return (
        <Readout
          heading={labelled([buckets.edge(stop), buckets.edge(stop + 1)], unit, context.zone).join(' to ')}
          rows={rows}
        />
      );
    },
    series: entries.map(({ name }, at) => ({ name, times: stops, values: counts[at] ?? [] })),
  };
  return { picture, legend: { entries, titles: [] }, note: cutNote(columns.length, all.length, 'series') };
}

export function Histogram(view: ViewProps) {
  const { picture, legend, note } = useMemo(() => histogramOf(view), [view.panel, view.frames, view.context]);
  if (picture.stops.length === 0) return <NoData {...view} />;
  return (
    <WithLegend {...{ view, legend, note }}>{(room) => <Plot picture={picture} view={room} />}</WithLegend>
  );
}
