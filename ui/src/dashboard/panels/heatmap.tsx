// The heatmap panel. It has the page's one colour for heat, whatever scheme the file names.

import { useMemo } from 'preact/hooks';
import { variable } from '../../colours';
import { durationMs } from '../../time';
import { number, object, text } from '../read';
import { withGaps } from '../transformations/samples';
import { type Cells, cellsOfRows, countedCells } from './buckets';
import { dateText, ISO } from './dates';
import { columnsOf, timesOf } from './fields';
import { clamp, extent } from './options';
import { css, GREY, mixed, parsed } from './palette';
import { NOTE_HEIGHT, NoData, Note, type ViewProps } from './parts';
import { type Picture, Plot, Readout } from './plot';
import type { Tick } from './scales';
import { aligned, stepOf } from './series';
import { format, joined } from './units';

/** An axis of rows, with as many of the labels as fit. */
export const rowAxis = (rows: number, labels: Tick[]) => ({
  min: 0,
  max: rows,
  ticks: (count: number) =>
    labels.filter((_, at) => at % Math.ceil(labels.length / Math.max(1, count * 2)) === 0),
});

function cellsOf({ panel, options, frames, context }: ViewProps): Cells {
  const columns = columnsOf(panel, frames.map(withGaps), context).filter(
    ({ field, frame }) => field.type === 'number' && timesOf(frame),
  );
  const { times, series } = aligned(columns);
  if (options['calculate'] === true) return countedCells(series, times, options, context.zone, durationMs);
  return { ...cellsOfRows(series, times, options, context.zone), stepMs: stepOf(times, 60e3) };
}

function prepared(view: ViewProps) {
  const { options, context } = view;
  const { times, stepMs, labels, note, ...cells } = cellsOf(view);
  const [filter, colour, values] = [
    object(options['filterValues']),
    object(options['color']),
    object(options['cellValues']),
  ];
  const [above, below] = [number(filter['le']) ?? 1e-9, number(filter['ge']) ?? Infinity];
  const isReversed = object(options['yAxis'])['reverse'] === true;
  const rows = isReversed ? [...cells.rows].reverse() : cells.rows;
  const isDrawn = (value: number | null): value is number => value !== null && value > above && value < below;
  const [low, high] = extent(rows.map((row) => row.cells.filter(isDrawn)));
  const [min, max] = [number(colour['min']) ?? Math.min(0, low), number(colour['max']) ?? high];
  const heat = parsed(variable('--heat')) ?? GREY;
  // Counts differ by orders of magnitude, so the colour follows their square root.
  const shade = (share: number) =>
    mixed(context.theme.surface, heat, 0.1 + 0.9 * Math.sqrt(clamp(share, 0, 1)));
  const colourOf = (value: number) => shade(max > min ? (value - min) / (max - min) : 1);
  const written = (value: number) =>
    format(value, text(values['unit']) || 'short', number(values['decimals']), context.zone);
  const axis = rowAxis(
    rows.length,
    isReversed ? labels.map(({ at, label }) => ({ at: rows.length - at, label })).reverse() : labels,
  );
  const picture: Picture = {
    stops: times.map((time) => time - stepMs / 2),
    axes: [{ ...axis, title: text(object(options['yAxis'])['axisLabel']) }],
    hasGrid: false,
    paint({ ctx, x, y }) {
      rows.forEach((row, place) => {
        const [top, bottom] = [Math.round(y(place + 1, axis)), Math.round(y(place, axis))];
        row.cells.forEach((value, at) => {
          if (!isDrawn(value)) return;
          const [left, right] = [Math.round(x((times[at] ?? 0) - stepMs)), Math.round(x(times[at] ?? 0))];
          ctx.fillStyle = css(colourOf(value));
          ctx.fillRect(
            left,
            top,
            Math.max(1, right - left - Number(right - left > 8)),
            Math.max(1, bottom - top - Number(bottom - top > 6)),
          );
        });
      });
    },
    tooltip(stop, share) {
      const pointed =
        share === undefined ? undefined : rows[clamp(Math.floor(share * rows.length), 0, rows.length - 1)];
      const found = (pointed ? [pointed] : rows.filter((row) => row.cells[stop]).reverse()).flatMap(
        ({ name, cells: all }) => {
          const value = all[stop] ?? null;
          return value === null
            ? []
            : [{ name, colour: colourOf(value), shown: { ...written(value), value, colour: heat } }];
        },
      );
      return <Readout heading={dateText(times[stop] ?? 0, ISO, context.zone)} rows={found} />;
    },
    series: rows.map(({ name, cells: all }) => ({ name, times, values: all })),
  };
  const ramp = `linear-gradient(to right, ${[0, 0.1, 0.2, 0.3, 0.4, 0.5, 0.6, 0.7, 0.8, 0.9, 1].map((share) => css(shade(share)))})`;
  const ends = low <= high ? [min, max].map((value) => joined(written(value))) : undefined;
  return { picture, ramp, ends, note };
}

export function Heatmap(view: ViewProps) {
  const { picture, ramp, ends, note } = useMemo(
    () => prepared(view),
    [view.panel, view.frames, view.context],
  );
  if (picture.series.length === 0 || picture.stops.length === 0) return <NoData {...view} />;
  const hasLegend = view.height >= 120;
  const height = view.height - (Number(hasLegend) + Number(note !== '')) * NOTE_HEIGHT;
  return (
    <>
      <Plot picture={picture} view={{ ...view, height }} />
      {hasLegend && (
        <p class="dp-note dp-ramp">
          {ends ? ends[0] : 'All cells are empty.'}
          {ends && <i style={{ background: ramp }} />}
          {ends?.[1]}
        </p>
      )}
      <Note text={note} />
    </>
  );
}
