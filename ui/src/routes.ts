// The list of views. Navigation, URLs, lazy loading and the node's HTTP routes are all derived from it.
//
// To add a view, add a row here and create `views/NAME.tsx` with the view as its default export. The build fails if
// either is missing.

/**
 * The classes of window widths, in ascending order. The wider the window, the more links the navigation bar
 * has.
 */
export const WIDTHS = ['narrow', 'medium', 'wide'] as const;
export type Width = (typeof WIDTHS)[number];

interface Route {
  title: string;
  /** The start of the default time range. A view without one shows the present and has no time controls. */
  from?: string;
  /** The default refresh interval. Without one, the view doesn't refresh automatically. */
  refresh?: string;
  /** The narrowest window in which the bar has room for the view. Without a width, the view is never in the bar. */
  bar?: Width;
  /**
   * The heading under which the menu lists the view when it isn't in the bar. A view with neither `bar` nor
   * `menu` is reached only by links.
   */
  menu?: 'Watch' | 'Analyse' | 'Operate';
}

/**
 * The views by name, in the order of the navigation. A view is served at `/NAME`, and the overview at `/`.
 * Paths are one level deep, so that `./app.js` resolves behind any prefix of a proxy.
 */
const TABLE = {
  overview: { title: 'Overview', from: 'now-1h', refresh: '30s', bar: 'medium', menu: 'Watch' },
  alerts: { title: 'Alerts', refresh: '30s', bar: 'narrow' },
  dashboards: { title: 'Dashboards', from: 'now-6h', bar: 'medium', menu: 'Watch' },
  explore: { title: 'Explore', from: 'now-1h', bar: 'medium', menu: 'Watch' },
  hosts: { title: 'Hosts', from: 'now-1h', bar: 'medium', menu: 'Watch' },
  'metrics-browser': { title: 'Metrics', from: 'now-1h', bar: 'wide', menu: 'Analyse' },
  logs: { title: 'Logs', from: 'now-1h', bar: 'medium', menu: 'Watch' },
  traces: { title: 'Traces', from: 'now-1h', bar: 'medium', menu: 'Watch' },
  changes: { title: 'Changes', from: 'now-6h', menu: 'Analyse' },
  cardinality: { title: 'Cardinality', menu: 'Analyse' },
  map: { title: 'Map', from: 'now-1h', menu: 'Analyse' },
  rules: { title: 'Rules', refresh: '30s', bar: 'wide', menu: 'Operate' },
  notifications: { title: 'Notifications', menu: 'Operate' },
  'on-call': { title: 'On call', refresh: '30s', menu: 'Operate' },
  targets: { title: 'Targets', refresh: '30s', menu: 'Operate' },
  runbooks: { title: 'Runbooks', menu: 'Operate' },
  admin: { title: 'Admin', menu: 'Operate' },
  acknowledge: { title: 'Acknowledge' },
} satisfies Record<string, Route>;

export type View = keyof typeof TABLE;

export const ROUTES: Record<View, Route> = TABLE;

export const VIEWS = Object.keys(TABLE) as View[];

/** The last segment of a view's URL. */
export const pathOf = (view: View) => (view === 'overview' ? '' : view);

/** The view that is served at this path segment, if there is one. */
export const viewAt = (path: string) => VIEWS.find((view) => pathOf(view) === path);
