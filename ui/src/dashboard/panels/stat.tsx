// The stat panel: large figures, with a sparkline below them.

import { extent } from '../../extent';
import type { Span } from '../../time';
import { widthOf } from '../../width';
import { text } from '../read';
import { reduce } from '../reducers';
import { timesOf } from './fields';
import { clamp, defaultsOf, isFiniteNumber } from './options';
import { css, filled, readable, visible } from './palette';
import { exact, fittedNames, Linked, NoData, Tiles, useReadings, type ViewProps } from './parts';
import { affixed, briefNames, type Reading } from './readings';
import { stepOf } from './series';
import { type Formatted, format, joined } from './units';

/** The size of a unit relative to its figure. */
const UNIT_SIZE = 0.7;

/** The width of a figure at a font size of one pixel. */
export const figureWidth = ({ prefix = '', text: digits, suffix = '' }: Formatted) =>
  widthOf(prefix + digits, 1, 600) + widthOf(suffix, UNIT_SIZE, 500) || 1;

export const Figure = ({ shown }: { shown: Formatted }) => (
  <>
    {shown.prefix}
    {shown.text}
    <small>{shown.suffix}</small>
  </>
);

function Sparkline({
  reading: { column },
  span,
  style,
}: {
  reading: Reading;
  span: Span;
  style: Record<string, string>;
}) {
  const { values } = column.field;
  const times = (timesOf(column.frame) ?? []).map(Number);
  const [low, high] = extent([values, [column.config['min'], column.config['max']]]);
  const longestMs = 1.5 * stepOf(times, 0);
  const runs: [string, string][][] = [];
  let lastMs = -Infinity;
  values.forEach((value, at) => {
    const ms = times[at];
    if (!isFiniteNumber(value) || ms === undefined) return;
    if (ms - lastMs > longestMs) runs.push([]);
    lastMs = ms;
    const y = high > low ? 96 - ((value - low) / (high - low)) * 92 : value === 0 ? 96 : 50;
    runs.at(-1)?.push([(((ms - span.fromMs) / (span.toMs - span.fromMs)) * 100).toFixed(2), y.toFixed(1)]);
  });
  return (
    <svg viewBox="0 0 100 100" preserveAspectRatio="none" aria-hidden="true" style={style}>
      <path class="dp-area" d={runs.map((run) => `M${run[0]?.[0]},100L${run.join(' ')}V100`).join('')} />
      <path d={runs.map((run) => `M${run.join(' ')}`).join('')} />
    </svg>
  );
}

/** Returns the large text and the small text of a tile. */
function wordsOf(reading: Reading, name: string, { options, panel, context }: ViewProps, count: number) {
  const mode = text(options['textMode']) || 'auto';
  const hasName =
    mode === 'value_and_name' || (mode === 'auto' && (count > 1 || !!defaultsOf(panel)['displayName']));
  const [prefix = '', postfix = ''] = ['prefix', 'postfix'].map((key) =>
    context.interpolate(text(options[key])),
  );
  const figure = affixed(reading, prefix, postfix);
  const change =
    options['showPercentChange'] === true ? reduce('diffperc', reading.column.field.values) : null;
  const trend = isFiniteNumber(change)
    ? `${change > 0 ? '+' : ''}${joined(format(change, 'percent', undefined, 'UTC'))}`
    : '';
  return {
    large:
      mode === 'none'
        ? { text: '' }
        : mode === 'name' && name
          ? { text: name }
          : { ...figure, text: figure.text || '–' },
    small: [hasName && name, trend].filter(Boolean).join('  '),
  };
}

export function Stat(view: ViewProps) {
  const { options, span, context } = view;
  const { theme } = context;
  const { readings, note } = useReadings(view);
  if (readings.length === 0) return <NoData {...view} />;
  const names = briefNames(readings);
  const words = readings.map((reading, at) => wordsOf(reading, names[at] ?? '', view, readings.length));
  const widest = Math.max(...words.map(({ large }) => figureWidth(large)));
  const hasSmall = words.some(({ small }) => small);
  const isBlank = options['textMode'] === 'none';
  const mode = text(options['colorMode']) || 'value';
  const hasLine = ({ isReduced, column }: Reading) =>
    options['graphMode'] !== 'none' && isReduced && column.field.values.length > 1;
  const tiles = (width: number, height: number) => {
    const isWide = hasSmall && (height < 40 || (width > height * 4 && height < 70));
    const smallSize = clamp(Math.round(height * 0.16), 12, 15);
    const room = height - (hasSmall && !isWide ? smallSize * 1.3 : 0);
    const lineHeight = room >= 44 && readings.some(hasLine) ? Math.round(room * 0.3) : 0;
    const free = room - lineHeight;
    const fitting = Math.min((width * (isWide ? 0.55 : 1) - (width > 90 ? 16 : 4)) / widest, free * 0.8);
    const size = clamp(Math.min(fitting, 18 + room * 0.18), 11, 56);
    const smalls = fittedNames(
      words.map(({ small }) => small),
      smallSize,
      isWide ? width - widest * size - 22 : width,
    );
    return readings.map((reading, at) => {
      const { shown, name, links } = reading;
      const { large = { text: '' }, small = '' } = words[at] ?? {};
      const isFilled = mode.startsWith('background');

      const ink = isFilled
        ? 'inherit'
        : css(mode === 'none' ? theme.series(0) : visible(shown.colour, theme));
      return (
        <div
          key={at}
          class={`dp-stat ${isWide ? 'dp-beside' : ''}`}
          style={{ paddingBottom: `${lineHeight}px`, ...(isFilled && filled(shown.colour, theme)) }}
          {...exact(shown.value, name)}
        >
          {lineHeight > 0 && hasLine(reading) && (
            <Sparkline {...{ reading, span }} style={{ color: ink, height: `${lineHeight}px` }} />
          )}
          {small && (
            <bdi class={isFilled ? undefined : 'faint'} style={{ fontSize: `${smallSize}px` }}>
              {smalls[at]}
            </bdi>
          )}
          <b
            style={{
              fontSize: `${size}px`,
              color: mode === 'value' ? readable(shown.colour, theme) : undefined,
            }}
          >
            <Linked links={links}>
              {isBlank ? <span class="unseen">{`${name} ${joined(shown)}`}</span> : <Figure shown={large} />}
            </Linked>
          </b>
        </div>
      );
    });
  };
  const least: [number, number] = isBlank ? [12, 8] : [clamp(widest * 12 + (hasSmall ? 80 : 8), 40, 240), 20];
  return (
    <Tiles
      {...{ view, note, least }}
      count={readings.length}
      orientation={options['orientation']}
      aspect={isBlank ? 1 : clamp(widest * 0.6, 1.5, 8)}
    >
      {tiles}
    </Tiles>
  );
}
