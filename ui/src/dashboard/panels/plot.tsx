// Gives the chart component a panel's size, annotations and exemplars, and its colours as CSS.

import { useCallback, useMemo } from 'preact/hooks';
import type { Axis } from '../../axes';
import type { Area } from '../../paint';
import * as chart from '../../plot';
import * as tooltip from '../../tooltip';
import { type Marker, Markers, placed } from '../../traces/markers';
import type { Zone } from '../../zone';
import { text } from '../read';
import type { Shown } from './fields';
import { type Colour, colourNamed, css, GREY, visible } from './palette';
import type { ViewProps } from './parts';
import { joined } from './units';

type Exemplars = (Pick<Marker, 'exemplar' | 'text'> & { position: number; axis: Axis })[];

export interface Picture extends chart.Picture {
  /** If the exemplars don't all fit, the first ones are shown. */
  exemplars?: Exemplars;
}

interface Row {
  name: string;
  shown: Shown;
  colour: Colour;
  isNearest?: boolean;
}

export function Readout({ heading, rows }: { heading: string; rows: Row[] }) {
  const readings = rows.map(({ name, shown, colour, isNearest }) => {
    const hasExact = (isNearest || rows.length === 1) && String(shown.value) !== shown.text;
    const exact = hasExact ? String(shown.value) : undefined;
    return { name, colour: css(colour), text: joined(shown), exact, isNearest };
  });
  return <tooltip.Readout heading={heading} rows={readings} />;
}

function ExemplarMarkers({ exemplars, area, zone }: { exemplars: Exemplars; area: Area; zone: Zone }) {
  const markers = useMemo(
    () =>
      placed(
        exemplars.map((one) => ({ ...one, y: area.y(one.position, one.axis) })),
        area,
      ),
    [area],
  );
  return <Markers {...{ markers, zone }} />;
}

export function Plot({ picture, view }: { picture: Picture; view: ViewProps }) {
  const { width, height, span, marks, panel, context } = view;
  const { theme, zone } = context;
  const { exemplars } = picture;
  const ink = useCallback((name: string) => css(visible(colourNamed(name, theme) ?? GREY, theme)), [theme]);
  return (
    <chart.Plot
      {...{ picture, span, zone, width, height, marks, ink }}
      class="dp-plot"
      label={`${context.interpolate(text(panel['title']))}. Arrow keys read values.`}
      overlay={exemplars?.length ? (area) => <ExemplarMarkers {...{ exemplars, area, zone }} /> : undefined}
    />
  );
}
