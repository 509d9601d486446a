// What a chart over time marks besides its series, such as a deploy.

/** A point in time, or a time range. Its texts are foreign text. */
export interface Mark {
  fromMs: number;
  /** The same as `fromMs` for a point in time. */
  toMs: number;
  /** A colour as a dashboard file names it, such as `red` or `rgba(0, 211, 255, 1)`. */
  colour: string;
  title: string;
  text: string;
  tags: string[];
}
