// The state of the web UI lives in the URL: the view and everything that is selected in it. A copied URL therefore
// shows the same thing, and the Back button undoes a change.

import { useLayoutEffect, useState } from 'preact/hooks';
import { nodeNow } from './clock';
import { pathOf, type View, viewAt } from './routes';
import { Store, useSyncExternalStore } from './store';

interface UrlState {
  view: View;
  params: URLSearchParams;
}

/** The parameters that are kept when the view changes. */
const SHARED_PARAMS = ['from', 'to', 'refresh', 'tz', 'timezone', 'tenant'];

function read(): UrlState {
  const name = location.pathname.slice(location.pathname.lastIndexOf('/') + 1);
  const params = new URLSearchParams(location.search);
  if (name === 'graph' || name === 'query') return fromPrometheus(params);
  if (location.hash.startsWith('#/')) return fromAlertmanager(params);
  return { view: viewAt(name) ?? 'overview', params };
}

/** Reads Prometheus's links: `/graph?g0.expr=…` or `/query?…`, with `g0.range_input` and `g0.end_input`. */
function fromPrometheus(old: URLSearchParams): UrlState {
  const params = new URLSearchParams([...old].filter(([name]) => SHARED_PARAMS.includes(name)));
  for (let panel = 0; old.has(`g${panel}.expr`); panel++) params.append('q', old.get(`g${panel}.expr`) ?? '');
  const length = old.get('g0.range_input');
  const end = old.get('g0.end_input');
  if (length) {
    const endMs = end ? Date.parse(`${end.replace(' ', 'T')}Z`) : Number.NaN;
    params.set('from', Number.isNaN(endMs) ? `now-${length}` : `${new Date(endMs).toISOString()}-${length}`);
    if (!Number.isNaN(endMs)) params.set('to', new Date(endMs).toISOString());
  }
  return { view: 'explore', params };
}

/** Reads Alertmanager's links: `/#/alerts?…`, `/#/silences`, `/#/silences/new?…`, `/#/silences/ID` and `/#/status`. */
function fromAlertmanager(params: URLSearchParams): UrlState {
  const [path = '', ...query] = location.hash.split('?');
  const [, page, id] = path.split('/');
  const old = new URLSearchParams(query.join('?'));
  const copy = (...names: string[]) => {
    for (const name of names) if (old.get(name)) params.set(name, old.get(name) ?? '');
  };
  if (page === 'status') return { view: 'overview', params };
  if (page !== 'silences') copy('receiver', 'filter', 'group');
  else if (id === 'new') {
    params.set('silence', old.get('filter') ?? '');
    copy('comment');
  } else {
    params.set('tab', 'silences');
    if (id) params.set('silence_id', id);
  }
  return { view: 'alerts', params };
}

let current = read();
const listeners = new Set<() => void>();

/** The time at which all charts of a view end. It advances with each refresh and each new query. */
export const now = new Store(nodeNow());

/** What the view shows, such as the name of a dashboard. While it is set, it replaces the view's name in the tab's title. */
export const viewTitle = new Store<string | undefined>(undefined);

/**
 * Returns the parameters that define a view's query. `search` is one of them only in the Logs view, because
 * in other views it filters what is already loaded.
 */
const queryParams = (view: View) => (view === 'logs' ? ['query', 'search', 'live'] : ['q']);

const queryKey = ({ view, params }: UrlState) =>
  JSON.stringify([view, ...[...queryParams(view), 'from', 'to'].map((name) => params.getAll(name))]);

function changed() {
  const before = current;
  current = read();
  if (queryKey(before) !== queryKey(current)) now.set(nodeNow());
  for (const listener of listeners) listener();
}

addEventListener('popstate', changed);

export function urlState(): UrlState {
  return current;
}

export function useUrlState(): UrlState {
  return useSyncExternalStore(listeners, urlState);
}

/** The URL of a view. It keeps the current time range, refresh interval, time zone and tenant. */
export function urlOf(view: View, params: Record<string, string | string[] | undefined> = {}): string {
  const search = new URLSearchParams();
  for (const name of SHARED_PARAMS) {
    const value = current.params.get(name);
    if (value !== null && !(name in params)) search.set(name, value);
  }
  for (const [name, value] of Object.entries(params)) {
    for (const one of Array.isArray(value) ? value : value === undefined ? [] : [value])
      search.append(name, one);
  }
  const text = search.toString();
  return `./${pathOf(view)}${text ? `?${text}` : ''}`;
}

/** Changes parameters of the current view. With `replace`, no history entry is added. */
export function setParams(
  changes: Record<string, string | string[] | undefined>,
  { replace = false }: { replace?: boolean } = {},
) {
  const params = new URLSearchParams(current.params);
  for (const [name, value] of Object.entries(changes)) {
    params.delete(name);
    for (const one of Array.isArray(value) ? value : value === undefined ? [] : [value])
      params.append(name, one);
  }
  const text = params.toString();
  navigate(`./${pathOf(current.view)}${text ? `?${text}` : ''}`, { replace });
}

/** Adds a value to a repeated parameter, or removes it if it is there. */
export function toggled(name: string, value: string): Record<string, string[]> {
  const values = current.params.getAll(name);
  return { [name]: values.includes(value) ? values.filter((other) => other !== value) : [...values, value] };
}

/** A parameter that changes with typing or dragging. URL updates are debounced, because browsers limit their rate. */
export function useDebouncedParam(name: string) {
  const settled = useUrlState().params.get(name) ?? '';
  const [moving, move] = useState<string>();
  useLayoutEffect(() => {
    if (moving === undefined) return;
    const timer = setTimeout(() => {
      setParams({ [name]: moving || undefined }, { replace: true });
      move(undefined);
    }, 200);
    return () => clearTimeout(timer);
  }, [name, moving]);
  return [moving ?? settled, move] as const;
}

export function navigate(url: string, { replace = false }: { replace?: boolean } = {}) {
  if (new URL(url, location.href).href === location.href) return;
  history[replace ? 'replaceState' : 'pushState'](null, '', url);
  changed();
}

/** Handles clicks on links to other views without a page load, unless the user opens a new tab. */
export function followLinks(event: MouseEvent) {
  const link = (event.target as Element | null)?.closest?.('a[href^="./"]');
  const plain = !event.defaultPrevented && event.button === 0;
  if (!link || !plain || event.metaKey || event.ctrlKey || event.shiftKey || event.altKey) return;
  const url = link.getAttribute('href') ?? './';
  const name = url.slice(2).replace(/[?#].*/, '');
  // Leave links to files and to /metrics to the browser.
  if (!viewAt(name)) return;
  event.preventDefault();
  const before = current.view;
  navigate(url);
  if (before !== current.view) scrollTo(0, 0);
}
