// The pie chart.

import { useMemo } from 'preact/hooks';
import { widthOf } from '../../width';
import { object } from '../read';
import { isHidden } from './fields';
import { keysOf, WithLegend } from './legend';
import { isFiniteNumber, strings } from './options';
import { filled, visible } from './palette';
import { exact, NoData, type ViewProps } from './parts';
import { readingsOf } from './readings';
import { compare } from './sorting';
import { format, joined } from './units';

/** A point at a share of the circle, clockwise from the top. */
const pointAt = (share: number, radius: number) =>
  [radius * Math.sin(share * 2 * Math.PI), -radius * Math.cos(share * 2 * Math.PI)] as const;

/** Each edge is made of two arcs, because a single SVG arc can't be a full circle. */
function sector(from: number, to: number, inner: number, outer: number): string {
  const arcs = (radius: number, sweep: number, end: number) =>
    [(from + to) / 2, end]
      .map((share) => `A${radius} ${radius} 0 0 ${sweep} ${pointAt(share, radius)}`)
      .join('');
  return `M${pointAt(from, outer)}${arcs(outer, 1, to)}L${pointAt(to, inner)}${arcs(inner, 0, from)}Z`;
}

function prepared({ panel, options, frames, context }: ViewProps) {
  const { readings, note } = readingsOf(panel, frames, context);
  const sizeOf = (value: unknown) => (isFiniteNumber(value) && value > 0 ? value : 0);
  if (options['sort'] !== 'none')
    readings.sort((a, b) => compare(a.shown.value, b.shown.value, options['sort'] !== 'asc'));
  const total = readings.reduce((sum, { shown }) => sum + sizeOf(shown.value), 0);
  const keys = keysOf(readings.map(({ name }) => name));
  let to = 0;
  const slices = readings.map((reading, at) => {
    const [from, share] = [to, sizeOf(reading.shown.value) / (total || 1)];
    to += share;
    const percent = {
      value: share * 100,
      text: joined(format(share, 'percentunit', share < 0.1 && share > 0 ? 1 : 0, 'UTC')),
    };
    const value = { value: reading.shown.value, text: joined(reading.shown) };
    return {
      ...reading,
      key: keys[at] ?? '',
      colour: visible(reading.shown.colour, context.theme),
      from,
      to,
      percent,
      value,
    };
  });
  const isNegative = readings.some(({ shown }) => Number(shown.value) < 0);
  return { slices, total, note: note || (isNegative ? 'Negative values have no slice.' : '') };
}

export function Pie(view: ViewProps) {
  const { panel, options, frames, context } = view;
  const { slices, total, note } = useMemo(() => prepared(view), [panel, frames, context]);
  if (slices.length === 0) return <NoData {...view} />;
  const figures = (['value', 'percent'] as const).filter((each) =>
    strings(object(options['legend'])['values']).includes(each),
  );
  const isTable = object(options['legend'])['displayMode'] === 'table';
  const legend = {
    entries: slices
      .filter(({ column }) => !isHidden(column, 'legend'))
      .map((slice) => ({ ...slice, figures: figures.map((each) => slice[each]) })),
    // Only a table gets titles for its figures. In a list, the figures are clear without titles, and titles
    // would take space from the names.
    titles: figures.map((each) => (!isTable ? '' : each === 'value' ? 'Value' : 'Percent')),
  };
  const labels = strings(options['displayLabels']);
  const pie = ({ width, height }: ViewProps) => {
    const outer = Math.max(1, Math.min(width, height) / 2 - 2);
    const inner = options['pieType'] === 'donut' ? outer * 0.55 : 0;
    const summary = slices
      .slice(0, 10)
      .map(({ name, value, percent }) => `${name}: ${value.text}, ${percent.text}`);
    return (
      <svg
        class="dp-pie"
        {...{ width, height }}
        viewBox={`${-width / 2} ${-height / 2} ${width} ${height}`}
        role="img"
        aria-label={summary.join('; ')}
      >
        {total === 0 && <circle r={outer} />}
        {slices.map(({ key, name, from, to, colour, value, percent }) => {
          const radius = inner > 0 ? (inner + outer) / 2 : outer * 0.62;
          const [x, y] = pointAt((from + to) / 2, radius);
          const room = Math.min((to - from) * 2 * Math.PI * radius, (outer - inner) * 0.8);
          const lines = Object.entries({ name, value: value.text, percent: percent.text }).filter(
            ([label, words]) =>
              labels.includes(label) && widthOf(words, 12) < room && labels.length * 14 < room,
          );
          return (
            <g key={key} data-value={exact(value.value)['data-value']}>
              <title>{`${name}: ${value.text}, ${percent.text} (${value.value})`}</title>
              {to > from && (
                <path
                  d={sector(from, to, inner, outer)}
                  fill={filled(colour, context.theme).background}
                  stroke-width={to - from < 1 ? 1.5 : 0}
                />
              )}
              {lines.map(([label, words], at) => (
                <text
                  key={label}
                  x={x}
                  y={y + 4 + (at - (lines.length - 1) / 2) * 14}
                  fill={filled(colour, context.theme).color}
                >
                  {words}
                </text>
              ))}
            </g>
          );
        })}
      </svg>
    );
  };
  return (
    <WithLegend {...{ view, legend, note }} leastWidthBeside={300}>
      {pie}
    </WithLegend>
  );
}
