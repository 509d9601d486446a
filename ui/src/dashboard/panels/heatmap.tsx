// The heatmap panel. It always uses the web UI's heat colour, and ignores the colour scheme in the file.

import { useMemo } from 'preact/hooks';
import { extent } from '../../extent';
import { heatColour, heatPicture } from '../../heatmap';
import { durationMs } from '../../time';
import { number, object, text } from '../read';
import { withGaps } from '../transformations/samples';
import { type Cells, cellsOfRows, countedCells } from './buckets';
import { columnsOf, timesOf } from './fields';
import { NOTE_HEIGHT, NoData, Note, type ViewProps } from './parts';
import { Plot } from './plot';
import { aligned, stepOf } from './series';
import { format, joined } from './units';

const RAMP = `linear-gradient(to right, ${Array.from({ length: 11 }, (_, at) => heatColour(at / 10))})`;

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
  const written = (value: number) =>
    joined(format(value, text(values['unit']) || 'short', number(values['decimals']), context.zone));
  const ticks = isReversed
    ? labels.map(({ at, label }) => ({ at: rows.length - at, label })).reverse()
    : labels;
  const picture = heatPicture(
    { times, stepMs, rows, labels: ticks },
    { min, max, isDrawn, written },
    context.zone,
  );
  for (const axis of picture.axes) axis.title = text(object(options['yAxis'])['axisLabel']);
  const ends = low <= high ? [min, max].map(written) : undefined;
  return { picture, ends, note };
}

export function Heatmap(view: ViewProps) {
  const { picture, ends, note } = useMemo(() => prepared(view), [view.panel, view.frames, view.context]);
  if (picture.series.length === 0 || picture.stops.length === 0) return <NoData {...view} />;
  const hasLegend = view.height >= 120;
  const height = view.height - (Number(hasLegend) + Number(note !== '')) * NOTE_HEIGHT;
  return (
    <>
      <Plot picture={picture} view={{ ...view, height }} />
      {hasLegend && (
        <p class="dp-note dp-ramp">
          {ends ? ends[0] : 'All cells are empty.'}
          {ends && <i style={{ background: RAMP }} />}
          {ends?.[1]}
        </p>
      )}
      <Note text={note} />
    </>
  );
}
