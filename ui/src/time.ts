// The time range of a view.

import { ROUTES } from './routes';
import { Store, useStore } from './store';
import { type Calendar, type Span, spanOf } from './time_text';
import { now, setParams, urlState, useUrlState } from './url_state';
import { type Zone, zoneNamed } from './zone';

export * from './time_text';

export interface TimeRange extends Span {
  /** The start as it is written in the URL. */
  from: string;
  to: string;
  zone: Zone;
  /** Whether `from` and `to` are not a valid time range. The last hour is then shown instead. */
  isInvalid?: boolean;
}

interface ViewDefaults {
  from?: string;
  to?: string;
  refresh?: string;
  zone?: Zone | undefined;
  calendar?: Calendar;
  /**
   * How much earlier a time range ends if its end is `now`, such as `5m`. The delay leaves out the newest
   * data, which is incomplete.
   */
  delay?: string;
}

/** Overrides the route's time range, refresh interval and time zone while it is set. The URL overrides both. */
export const viewDefaults = new Store<ViewDefaults | undefined>(undefined);

/** The zone in which the view writes times. Grafana's links name it by `timezone`. */
export const currentZone = ({ params } = urlState()): Zone =>
  zoneNamed(params.get('tz')) ?? zoneNamed(params.get('timezone')) ?? viewDefaults.get()?.zone ?? 'local';

/** A view that has a time range sets this to false while it shows nothing that depends on it. */
export const timeControls = new Store(true);

/** The time range of all charts in the view. */
export function useTimeRange(): TimeRange {
  const { view, params } = useUrlState();
  const nowMs = useStore(now);
  const defaults = useStore(viewDefaults);
  const zone = currentZone();
  const from = params.get('from') ?? defaults?.from ?? ROUTES[view].from ?? 'now-1h';
  // The default end applies only together with the default start, so that `from=now-1h` alone always means
  // the last hour.
  const to = params.get('to') ?? (params.has('from') ? undefined : defaults?.to) ?? 'now';
  const delayed = to === 'now' && defaults?.delay ? `now-${defaults.delay}` : to;
  const span = spanOf(from, delayed, nowMs, zone, defaults?.calendar);
  return { ...(span ?? { fromMs: nowMs - 3_600e3, toMs: nowMs, isInvalid: true }), from, to, zone };
}

/** Changes the time range. This adds a history entry, so the Back button undoes it. */
export function zoomTo({ fromMs, toMs }: Span) {
  // Zoom in no further than 10 s.
  const grow = Math.max(0, (10e3 - (toMs - fromMs)) / 2);
  const iso = (ms: number) => new Date(Math.round(ms / 1e3) * 1e3).toISOString().replace('.000', '');
  setParams({ from: iso(fromMs - grow), to: iso(toMs + grow) });
}
