// What all panels of a dashboard depend on: its time range and its variables.

import { useLayoutEffect, useMemo, useRef } from 'preact/hooks';
import { refreshCount } from '../../api';
import type { Json } from '../../dashboard/frame';
import { type DashboardTime, fileTimeMs, intervalMs } from '../../dashboard/intervals';
import { object, text } from '../../dashboard/read';
import { variableValues } from '../../dashboard/requests';
import { definitionsOf, dependentsOf, type Resolved, resolve, urlValuesOf } from '../../dashboard/variables';
import { useRequest } from '../../query';
import { useStore } from '../../store';
import { durationText, type Span, timeMs, useTimeRange, viewDefaults } from '../../time';
import { setParams, useUrlState } from '../../url_state';

/** A file can't make its viewers query more often than this. */
const MIN_REFRESH_MS = 5_000;
const MAX_REFRESH_MS = 86_400e3;

/** The variables with the range for which they were found, so that a change of both queries each panel once. */
export interface Context extends Resolved {
  time: DashboardTime;
  /** Changes when the user asks for a refresh. */
  round: number;
  /** Changes with what the user chooses, but not with the clock. */
  selection: string;
}

/** A time of a file as the time field understands it. The field knows no months and doesn't round to days. */
function fieldTime(given: string, utc: boolean, isEnd: boolean): string | undefined {
  if (given.length > 50) return undefined;
  if (timeMs(given, Date.now(), utc) !== undefined) return given;
  const ms = fileTimeMs(given, Date.now(), utc, isEnd);
  return ms === undefined ? undefined : new Date(ms).toISOString();
}

/** Makes the dashboard's range and refresh interval the defaults. Returns whether they apply already. */
function useDefaults(dashboard: Json, utc: boolean): boolean {
  const range = object(dashboard['time']);
  const given = [text(range['from']), text(range['to']), text(dashboard['refresh'])] as const;
  const defaults = useMemo(() => {
    const [from, to] = [fieldTime(given[0], utc, false), fieldTime(given[1], utc, true)];
    const everyMs = Math.min(MAX_REFRESH_MS, intervalMs(given[2]) ?? 0);
    return {
      ...(from && to ? { from, to } : {}),
      ...(everyMs ? { refresh: durationText(Math.max(MIN_REFRESH_MS, everyMs)) } : {}),
    };
  }, [...given, utc]);
  useLayoutEffect(() => {
    viewDefaults.set(defaults);
    return () => viewDefaults.set(undefined);
  }, [defaults]);
  return useStore(viewDefaults) === defaults;
}

export function useDashboardContext(uid: string, dashboard: Json) {
  const { params } = useUrlState();
  const range = useTimeRange();
  const { from, to, utc } = range;
  const round = useStore(refreshCount);
  const isReady = useDefaults(dashboard, utc);
  const definitions = useMemo(
    () => definitionsOf(dashboard),
    [dashboard['templating'], dashboard['__inputs']],
  );
  const source = useMemo(() => JSON.stringify(definitions), [definitions]);
  const chosen = [...params].filter(([name]) => name.startsWith('var-'));
  /** The values of the queries that the variables used last. */
  const known = useRef(new Map<string, string[]>());
  const checked = useRef<ReadonlySet<string>>(new Set());
  const selection = JSON.stringify([chosen, from, to, utc, round]) + source;
  // The clock doesn't interrupt a search for values, which might otherwise never finish.
  const running = useRef<{ selection: string; span: Span }>(undefined);
  const { fromMs, toMs } = running.current?.selection === selection ? running.current.span : range;
  const key = `${fromMs} ${toMs} ${selection}`;
  const loaded = useRequest(isReady ? key : undefined, async (signal): Promise<Context> => {
    const time = { fromMs, toMs, utc, isRelative: from.startsWith('now') };
    running.current = { selection, span: time };
    const used = new Map<string, string[]>();
    const lookUp = async (query: string, followsTime: boolean) => {
      const request = JSON.stringify([query, round, followsTime ? [fromMs, toMs] : [from, to]]);
      const values = known.current.get(request) ?? (await variableValues(query, time, signal));
      used.set(request, values);
      return values;
    };
    const choices = { valuesOf: (name: string) => params.getAll(`var-${name}`), checked: checked.current };
    const resolved = await resolve(definitions, choices, time, lookUp, {
      __dashboard: text(dashboard['title'], uid),
    });
    signal.throwIfAborted();
    running.current = undefined;
    known.current = used;
    checked.current = new Set();
    // The URL must not keep values that the change of another variable has dropped.
    const dropped = resolved.variables.flatMap((variable) => {
      const { name } = variable.definition;
      return choices.checked.has(name) && params.has(`var-${name}`)
        ? [[`var-${name}`, urlValuesOf(variable)]]
        : [];
    });
    if (dropped.length > 0) setParams(Object.fromEntries(dropped), { replace: true });
    return { ...resolved, time, round, selection };
  });
  const choose = (name: string, values: string[]) => {
    checked.current = dependentsOf(name, definitions);
    setParams({ [`var-${name}`]: values });
  };
  return { context: loaded.data, isLoading: loaded.loading || !isReady, error: loaded.error, choose };
}
