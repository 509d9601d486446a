// The gauge and the bar gauge, which show the position of a value between its minimum and its maximum.

import { type Column, type Shown, shareOf } from './fields';
import { clamp, defaultsOf } from './options';
import { css, readable, type Theme, visible } from './palette';
import {
  exact,
  fittedNames,
  Linked,
  NOTE_HEIGHT,
  NoData,
  Note,
  Tiles,
  useReadings,
  type ViewProps,
} from './parts';
import { briefNames, type Reading } from './readings';
import { Figure, figureWidth } from './stat';
import { joined } from './units';

/** The arc spans 220 degrees around the origin. */
function arc(radius: number, from: number, to: number): string {
  const point = (share: number) => {
    const angle = ((share * 220 - 110) * Math.PI) / 180;
    return `${(radius * Math.sin(angle)).toFixed(2)} ${(-radius * Math.cos(angle)).toFixed(2)}`;
  };
  return `M${point(from)}A${radius} ${radius} 0 ${(to - from) * 220 > 180 ? 1 : 0} 1 ${point(to)}`;
}

const rangeText = (column: Column) =>
  `from ${joined(column.show(column.min))} to ${joined(column.show(column.max))}`;

function Dial({
  reading: { column, shown },
  hasMarkers,
  theme,
}: {
  reading: Reading;
  hasMarkers: boolean;
  theme: Theme;
}) {
  return (
    <svg viewBox="-50 -50 100 70" role="img" aria-label={`Gauge ${rangeText(column)}`}>
      <path d={arc(40, 0, 1)} class="dp-track" stroke-width="9" />
      <path
        d={arc(40, 0, shareOf(column, shown.value))}
        stroke={css(visible(shown.colour, theme))}
        stroke-width="9"
      />
      {hasMarkers &&
        column.steps.map(({ from, colour }, at) => (
          <path
            key={at}
            d={arc(47.5, shareOf(column, from), shareOf(column, column.steps[at + 1]?.from ?? Infinity))}
            stroke={css(colour)}
            stroke-width="2"
          />
        ))}
    </svg>
  );
}

const hasNames = (readings: Reading[], { panel }: ViewProps) =>
  readings.length > 1 || !!defaultsOf(panel)['displayName'];

export function Gauge(view: ViewProps) {
  const { theme } = view.context;
  const { readings, note } = useReadings(view);
  if (readings.length === 0) return <NoData {...view} />;
  const nameHeight = hasNames(readings, view) ? 18 : 0;
  const widest = Math.max(...readings.map(({ shown }) => figureWidth(shown)));
  const hasMarkers = view.options['showThresholdMarkers'] !== false;
  const dials = (width: number, height: number) => {
    const names = fittedNames(briefNames(readings), 12, width);
    const size = clamp(Math.min(width, (height - nameHeight) / 0.7), 0, 320);
    const fontSize = `${clamp((size * 0.58) / widest, 10, Math.max(10, size * 0.22))}px`;
    return readings.map((reading, at) => (
      <div
        key={at}
        class="dp-gauge"
        {...exact(reading.shown.value, `${reading.name} (${rangeText(reading.column)})`)}
      >
        <div style={{ width: `${size}px`, height: `${size * 0.7}px` }}>
          <Dial {...{ reading, hasMarkers, theme }} />
          <b style={{ fontSize, color: readable(reading.shown.colour, theme) }}>
            <Linked links={reading.links}>
              <Figure shown={reading.shown} />
            </Linked>
          </b>
        </div>
        {nameHeight > 0 && <bdi class="faint">{names[at]}</bdi>}
      </div>
    ));
  };
  return (
    <Tiles {...{ view, note }} count={readings.length} aspect={1.2} orientation="auto" least={[84, 56]}>
      {dials}
    </Tiles>
  );
}

/** A bar from the column's minimum to a value. */
export function Bar(props: {
  column: Pick<Column, 'min' | 'max'>;
  shown: Shown;
  theme: Theme;
  isUpright?: boolean;
}) {
  const length = `${shareOf(props.column, props.shown.value) * 100}%`;
  const background = css(visible(props.shown.colour, props.theme));
  return (
    <span class="dp-bar">
      <i style={props.isUpright ? { height: length, background } : { width: length, background }} />
    </span>
  );
}

export function BarGauge(view: ViewProps) {
  const { options, width, context } = view;
  const { theme } = context;
  const { readings, note } = useReadings(view);
  if (readings.length === 0) return <NoData {...view} />;
  const height = view.height - (note ? NOTE_HEIGHT : 0);
  const count = readings.length;
  const isNamed = hasNames(readings, view) && options['namePlacement'] !== 'hidden';
  const widest = Math.max(...readings.map(({ shown }) => figureWidth(shown)));
  const isUpright = options['orientation'] === 'vertical' && width / count >= widest * 12 + 8 && height >= 80;
  const isAbove = isNamed && !isUpright && height / count >= 40;
  const rowHeight = clamp(Math.floor(height / count), Math.min(15, height), isAbove ? 56 : 40);
  const fontSize = clamp(Math.min(rowHeight * (isAbove ? 0.3 : 0.5), width / 13), 11, isUpright ? 12 : 16);
  const nameRoom = isUpright
    ? width / count - 4
    : isAbove
      ? width - widest * fontSize - 20
      : width * 0.45 - 10;
  const names = fittedNames(briefNames(readings), fontSize, nameRoom);
  return (
    <>
      <div
        class={`dp-bars dp-scroll ${isUpright ? 'dp-upright' : isAbove ? 'dp-above' : ''}`}
        style={{ fontSize: `${fontSize}px`, gridAutoRows: isUpright ? undefined : `${rowHeight}px` }}
        tabIndex={!isUpright && rowHeight * count > height ? 0 : undefined}
      >
        {readings.map(({ name, shown, column, links }, at) => (
          <div key={at} {...exact(shown.value, `${name} (${rangeText(column)})`)}>
            <bdi class="faint">{isNamed && names[at]}</bdi>
            <Bar {...{ column, shown, theme, isUpright }} />
            <b style={{ color: options['valueMode'] === 'text' ? undefined : readable(shown.colour, theme) }}>
              <Linked links={links}>{joined(shown) || '–'}</Linked>
            </b>
          </div>
        ))}
      </div>
      <Note text={note} />
    </>
  );
}
