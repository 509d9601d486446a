// What all panels of a dashboard depend on: its time range and its variables.

import { useLayoutEffect, useMemo, useRef } from 'preact/hooks';
import { refreshCount } from '../../api';
import { caller } from '../../caller';
import { clamp } from '../../clamp';
import type { Json } from '../../dashboard/frame';
import { type DashboardTime, intervalMs } from '../../dashboard/intervals';
import { number, object, text } from '../../dashboard/read';
import { lokiValues, variableValues } from '../../dashboard/requests';
import { type Sources, sourcesOf } from '../../dashboard/sources';
import { definitionsOf, dependentsOf, type Resolved, resolve, urlValuesOf } from '../../dashboard/variables';
import { useRequest } from '../../query';
import { samplingOf } from '../../sampling';
import { useStore } from '../../store';
import {
  durationMs,
  durationText,
  type Span,
  spanOf,
  type TimeRange,
  useTimeRange,
  viewDefaults,
} from '../../time';
import { now, setParams, urlState, useUrlState } from '../../url_state';
import { zoneNamed } from '../../zone';

/** The shortest refresh interval that a dashboard file can set. */
const MIN_REFRESH_MS = 5_000;
const MAX_REFRESH_MS = 86_400e3;

/**
 * The variables, together with the time range for which they were resolved. When both change, each panel is
 * therefore queried only once.
 */
export interface Context extends Resolved {
  time: DashboardTime;
  sources: Sources;
  /** A number that changes when the user asks for a refresh. */
  round: number;
  /** The time of the last refresh. */
  clockMs: number;
  /** A key that changes with the user's choices, but not with the clock. */
  selection: string;
  /** The schema version of the dashboard's file, on which the meaning of some transformations depends. */
  schemaVersion: number | undefined;
}

const WEEK_DAYS = ['sunday', 'monday', 'tuesday', 'wednesday', 'thursday', 'friday', 'saturday'];

/**
 * Returns the first day of the week. As in Grafana, it comes from the file, or from the browser's language if
 * the file sets none.
 */
function weekStartOf(dashboard: Json): number {
  const day = WEEK_DAYS.indexOf(text(dashboard['weekStart']).toLowerCase());
  if (day >= 0) return day;
  const locale = new Intl.Locale(navigator.language.replace(/@.*/, '')) as {
    getWeekInfo?: () => { firstDay: number };
  };
  return (locale.getWeekInfo?.().firstDay ?? 1) % 7;
}

/** Returns a message for each of the dashboard's time settings that can't be used. */
export function timeProblemsOf(dashboard: Json): string[] {
  const { from, to = 'now' } = object(dashboard['time']);
  const [zone, delay] = [text(dashboard['timezone']), text(object(dashboard['timepicker'])['nowDelay'])];
  return [
    zone &&
      zone !== 'default' &&
      !zoneNamed(zone) &&
      `This browser doesn’t know the time zone “${zone}”, so its own is used.`,
    delay &&
      durationMs(delay) === undefined &&
      `The delay “${delay}” is no duration such as 5m, so it is ignored.`,
    text(from) &&
      !spanOf(text(from), text(to), now.get(), 'UTC') &&
      `“${text(from)} to ${text(to)}” is no time range, so it is ignored.`,
  ].filter((problem): problem is string => !!problem);
}

/** Grafana's built-in variables that don't follow from the time range alone. */
function pageVariables(uid: string, title: string, { from, to, zone }: TimeRange): Record<string, string> {
  const [who, { pathname, search }] = [caller.get(), location];
  return {
    __dashboard: title,
    '__dashboard.name': title,
    '__dashboard.uid': uid,
    __timezone:
      zone === 'local' ? Intl.DateTimeFormat().resolvedOptions().timeZone : zone === 'UTC' ? 'utc' : zone,
    __url_time_range: String(
      new URLSearchParams({
        from,
        to,
        timezone: zone === 'local' ? 'browser' : zone.replace(/^UTC$/, 'utc'),
      }),
    ),
    __url: pathname + search,
    '__url.path': `./d/${uid}`,
    '__url.params': search,
    '__user.login': who?.name ?? '',
    '__org.name': urlState().params.get('tenant') ?? who?.tenant ?? '',
  };
}

/** Makes the dashboard's range, refresh interval and time zone the defaults. Returns whether they apply already. */
function useDefaults(dashboard: Json): boolean {
  const range = object(dashboard['time']);
  const [from, to, refresh] = [text(range['from']), text(range['to']), text(dashboard['refresh'])];
  const [zone, weekStart] = [zoneNamed(text(dashboard['timezone'])), weekStartOf(dashboard)];
  const fiscalMonth = clamp(Math.floor(number(dashboard['fiscalYearStartMonth']) ?? 0), 0, 11);
  const delay = text(object(dashboard['timepicker'])['nowDelay']);
  const defaults = useMemo(() => {
    const everyMs = Math.min(MAX_REFRESH_MS, intervalMs(refresh) ?? 0);
    return {
      ...(spanOf(from, to, now.get(), zone ?? 'local') ? { from, to } : {}),
      ...(everyMs ? { refresh: durationText(Math.max(MIN_REFRESH_MS, everyMs)) } : {}),
      ...(durationMs(delay) ? { delay } : {}),
      zone,
      calendar: { weekStart, fiscalMonth },
    };
  }, [from, to, refresh, zone, weekStart, fiscalMonth, delay]);
  useLayoutEffect(() => {
    viewDefaults.set(defaults);
    return () => viewDefaults.set(undefined);
  }, [defaults]);
  return useStore(viewDefaults) === defaults;
}

export function useDashboardContext(uid: string, dashboard: Json) {
  const { params } = useUrlState();
  const range = useTimeRange();
  const { from, to, zone } = range;
  const round = useStore(refreshCount);
  const isReady = useDefaults(dashboard);
  const sources = useMemo(() => sourcesOf(dashboard), [dashboard]);
  const definitions = useMemo(() => definitionsOf(dashboard, sources), [sources]);
  const source = useMemo(
    () => JSON.stringify([definitions, [...sources.ofLogs], [...sources.types]]),
    [definitions],
  );
  const chosen = [...params].filter(([name]) => name.startsWith('var-'));
  /** Caches the results of the queries that the variables used last. */
  const known = useRef(new Map<string, string[]>());
  const checked = useRef<ReadonlySet<string>>(new Set());
  const defaults = useMemo(() => new Map<string, string[]>(), [source]);
  const selection = JSON.stringify([chosen, from, to, zone, round, viewDefaults.get()]) + source;
  // An automatic refresh doesn't abort the queries for the variables' values, because slow ones might
  // otherwise never finish.
  const running = useRef<{ selection: string; span: Span & { clockMs: number } }>(undefined);
  const latest = { ...range, clockMs: useStore(now) };
  const { fromMs, toMs, clockMs } = running.current?.selection === selection ? running.current.span : latest;
  const key = `${fromMs} ${toMs} ${clockMs} ${selection}`;
  const loaded = useRequest(isReady ? key : undefined, async (signal): Promise<Context> => {
    running.current = { selection, span: { fromMs, toMs, clockMs } };
    const nowMs = from.startsWith('now') ? clockMs : undefined;
    const time = { fromMs, toMs, zone, calendar: viewDefaults.get()?.calendar, nowMs };
    const used = new Map<string, string[]>();
    const lookUp = async (query: string, followsTime: boolean, isForLoki: boolean) => {
      const request = JSON.stringify([
        query,
        isForLoki,
        round,
        followsTime ? [fromMs, Math.min(toMs, clockMs)] : [from, to],
      ]);
      const values =
        known.current.get(request) ?? (await (isForLoki ? lokiValues : variableValues)(query, time, signal));
      used.set(request, values);
      return values;
    };
    const choices = {
      valuesOf: (name: string) => params.getAll(`var-${name}`),
      checked: checked.current,
      defaults,
    };
    const resolved = await resolve(
      definitions,
      choices,
      time,
      lookUp,
      pageVariables(uid, text(dashboard['title'], uid), range),
      (expr) => samplingOf([{ id: expr, expr, usesStep: true }], time),
    );
    signal.throwIfAborted();
    running.current = undefined;
    known.current = used;
    checked.current = new Set();
    for (const variable of resolved.variables) {
      const { name } = variable.definition;
      if (!params.has(`var-${name}`) && !variable.isIncomplete) defaults.set(name, urlValuesOf(variable));
    }
    // A change of one variable can drop selected values of the variables that depend on it. Remove those
    // values from the URL too.
    const dropped = resolved.variables.flatMap((variable) => {
      const { name } = variable.definition;
      return choices.checked.has(name) && params.has(`var-${name}`)
        ? [[`var-${name}`, urlValuesOf(variable)]]
        : [];
    });
    if (dropped.length > 0) setParams(Object.fromEntries(dropped), { replace: true });
    return {
      ...resolved,
      time,
      sources,
      round,
      clockMs,
      selection,
      schemaVersion: number(dashboard['schemaVersion']),
    };
  });
  const choose = (name: string, values: string[]) => {
    // Mark the dependent variables, so that their selections are checked again. Earlier marks are kept,
    // because an earlier choice may still be loading.
    checked.current = new Set([...checked.current, ...dependentsOf(name, definitions)]);
    setParams({ [`var-${name}`]: values.length > 0 ? values : '' });
  };
  return { context: loaded.data, isLoading: loaded.loading || !isReady, error: loaded.error, choose };
}
