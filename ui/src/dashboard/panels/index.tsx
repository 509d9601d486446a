// The content of a panel. Its title, description, errors and menu are not part of it.

import type { FunctionComponent } from 'preact';
import { useMemo } from 'preact/hooks';
import { colourOf, isDark, variable } from '../../colours';
import type { Mark } from '../../marks';
import { useStore } from '../../store';
import styles from '../../styles/dashboard-panels.css?inline';
import type { Span } from '../../time';
import type { Zone } from '../../zone';
import type { Frame, Json } from '../frame';
import { object, text } from '../read';
import type { SUPPORTED } from '../supported';
import { BarChart, Histogram } from './bars';
import type { Context } from './fields';
import { BarGauge, Gauge } from './gauges';
import { Heatmap } from './heatmap';
import { AlertList, DashboardList } from './lists';
import { Logs } from './logs';
import { refuse } from './options';
import { GREY, parsed, type Theme } from './palette';
import type { ViewProps } from './parts';
import { Pie } from './pie';
import { Stat } from './stat';
import { check } from './support';
import { Table } from './table';
import { Text } from './text';
import { Timeline } from './timeline';
import { TimeSeries } from './timeseries';

export { migrate } from './migrate';

// The styles are in a constructed style sheet, because the content security policy forbids a `<style>`
// element.
const sheet = new CSSStyleSheet();
sheet.replaceSync(styles);
document.adoptedStyleSheets = [...document.adoptedStyleSheets, sheet];

const VIEWS = new Map<string, FunctionComponent<ViewProps>>(
  Object.entries({
    timeseries: TimeSeries,
    stat: Stat,
    gauge: Gauge,
    bargauge: BarGauge,
    table: Table,
    heatmap: Heatmap,
    text: Text,
    piechart: Pie,
    'state-timeline': Timeline,
    'status-history': Timeline,
    barchart: BarChart,
    histogram: Histogram,
    logs: Logs,
    alertlist: AlertList,
    dashlist: DashboardList,
  } satisfies Record<keyof typeof SUPPORTED.panels, unknown>),
);

interface PanelProps {
  /** The panel, after `migrate` has converted it. */
  panel: Json;
  /** The frames after the transformations. The series of a range query have a value or null at every step. */
  frames: Frame[];
  span: Span;
  /** Says which log queries have reached their limit of lines. */
  cuts?: string[];
  marks: Mark[];
  zone: Zone;
  /** The space for the content, in pixels. */
  width: number;
  height: number;
  /** Fills in the dashboard's variables, as plain text. */
  interpolate: Context['interpolate'];
}

function themeOf(dark: boolean): Theme {
  const named = (name: string) => parsed(variable(name)) ?? GREY;
  return {
    dark,
    surface: named('--surface'),
    text: named('--text'),
    series: (index) => parsed(colourOf(index)) ?? GREY,
  };
}

/** Throws `Unsupported` while it renders if the panel needs something unknown. */
export function PanelContent({
  panel,
  frames,
  span,
  cuts = [],
  marks,
  zone,
  width,
  height,
  interpolate,
}: PanelProps) {
  const dark = useStore(isDark);
  const context = useMemo(() => ({ theme: themeOf(dark), zone, interpolate }), [dark, zone, interpolate]);
  const type = text(panel['type']);
  const View = VIEWS.get(type) ?? refuse('panel type', type);
  useMemo(() => check(panel), [panel]);
  return (
    <div class="dp" style={{ width: `${width}px`, height: `${height}px` }}>
      <View
        {...{ panel, frames, span, cuts, marks, width, height, context }}
        options={object(panel['options'])}
      />
    </div>
  );
}
