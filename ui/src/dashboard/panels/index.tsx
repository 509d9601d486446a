// PLACEHOLDER (dash-panels): the content of a panel. Its title, description, errors and menu are not part of it.

import type { Span } from '../../time';
import type { Frame, Json } from '../frame';

/** Rewrites a panel of an old type or schema (`graph`, `singlestat`, `table-old`) as today's Grafana would. */
export function migrate(panel: Json): Json {
  return panel;
}

export interface PanelProps {
  /** After `migrate`. */
  panel: Json;
  /** After the transformations. The series of a range query have a value or null at every step. */
  frames: Frame[];
  span: Span;
  utc: boolean;
  /** The space for the content, in pixels. */
  width: number;
  height: number;
  /** Fills in the dashboard's variables, as plain text. */
  interpolate: (text: string) => string;
}

/** Throws `Unsupported` while it renders if the panel needs something unknown. */
export function PanelContent({ frames }: PanelProps) {
  return <pre>{JSON.stringify(frames.map((frame) => frame.fields.at(-1)?.values.at(-1)))}</pre>;
}
