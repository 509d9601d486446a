// The state timeline and the status history: a row of coloured states for each series.

import { useMemo } from 'preact/hooks';
import { rowAxis } from '../../axes';
import type { Canvas } from '../../paint';
import { momentText } from '../../tooltip';
import { withGaps } from '../transformations/samples';
import { columnsOf, isHidden, timesOf } from './fields';
import { WithLegend } from './legend';
import { clamp, cutNote } from './options';
import { filled, type Theme } from './palette';
import { NoData, type ViewProps } from './parts';
import { type Picture, Plot, Readout } from './plot';
import { aligned, repeatNote, stepOf } from './series';
import { entriesOf, type State, statesOf, toldApart } from './states';

const MAX_ROWS = 100;

function paintRow(
  { ctx, x, box }: Canvas,
  states: State[],
  top: number,
  height: number,
  hasText: boolean,
  theme: Theme,
) {
  ctx.font = `${11 * devicePixelRatio}px system-ui, sans-serif`;
  ctx.textAlign = 'left';
  ctx.textBaseline = 'middle';
  for (const { fromMs, toMs, shown, label } of states) {
    const left = Math.round(Math.max(box.left, x(fromMs)));
    const width = Math.round(Math.min(box.left + box.width, x(toMs))) - left;
    const { background, color } = filled(shown.colour, theme);
    ctx.fillStyle = background;
    ctx.fillRect(left, top, width > 8 ? width - 1 : Math.max(1, width), height);
    if (!hasText || height < 13 * devicePixelRatio || width < 16 || ctx.measureText(label).width + 12 > width)
      continue;
    ctx.fillStyle = color;
    ctx.fillText(label, left + 6, top + height / 2);
  }
}

function prepared({ panel, options, frames, context }: ViewProps) {
  const columns = columnsOf(panel, frames.map(withGaps), context).filter(
    (column) => column.field.type !== 'time' && timesOf(column.frame)?.length && !isHidden(column, 'viz'),
  );
  const { times, series } = aligned(columns.slice(0, MAX_ROWS));
  const merges = panel['type'] === 'state-timeline' && options['mergeValues'] !== false;
  const stepMs = stepOf(times, 60e3);
  const rows = toldApart(
    series.map((each) => statesOf(each, times, stepMs, merges)),
    columns,
    context.theme,
  );
  const labels = series.map(({ column }, at) => ({ at: series.length - at - 0.5, label: column.name }));
  const axis = rowAxis(rows.length, labels.reverse());
  const picture: Picture = {
    stops: times.map((time) => time + stepMs / 2),
    axes: [axis],
    hasGrid: false,
    paint(canvas) {
      const room = canvas.box.height / rows.length;
      const height = Math.min(room * 0.86, 48 * devicePixelRatio);
      rows.forEach((states, at) => {
        const top = Math.round(canvas.y(rows.length - at - 0.5, axis) - height / 2);
        paintRow(
          canvas,
          states,
          top,
          Math.max(1, Math.round(height)),
          options['showValue'] !== 'never',
          context.theme,
        );
      });
    },
    tooltip(stop, share) {
      const ms = times[stop] ?? 0;
      const pointed =
        share === undefined ? -1 : clamp(Math.floor((1 - share) * rows.length), 0, rows.length - 1);
      const found = series.flatMap(({ column, values }, at) => {
        const state = rows[at]?.find(({ fromMs, toMs }) => fromMs <= ms && ms < toMs);
        if (!state || (pointed >= 0 && pointed !== at)) return [];
        const shown = { ...state.shown, value: values[stop] ?? state.shown.value };
        return [{ name: column.name, shown, colour: shown.colour }];
      });
      return <Readout heading={momentText(ms, context.zone)} rows={found} />;
    },
    series: series.map(({ column, values }) => ({ name: column.name, times, values })),
  };
  const legend = { entries: entriesOf(rows.flat(), columns[0]), titles: [] };
  return { picture, legend, note: cutNote(series.length, columns.length, 'series') || repeatNote(series) };
}

export function Timeline(view: ViewProps) {
  const { picture, legend, note } = useMemo(() => prepared(view), [view.panel, view.frames, view.context]);
  if (picture.series.length === 0) return <NoData {...view} />;
  return (
    <WithLegend {...{ view, legend, note }}>{(room) => <Plot picture={picture} view={room} />}</WithLegend>
  );
}
