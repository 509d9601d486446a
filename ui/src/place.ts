// Where the reader is: the view and everything that can be chosen in it are in the address, so that a copied address
// shows the same, and Back undoes what was done.

import { useLayoutEffect, useState } from 'preact/hooks';
import { Store, useSyncExternalStore } from './store';

/** Views are one level deep, so that `./app.js` is found behind any prefix of a proxy. */
export const VIEWS = [
  '',
  'explore',
  'hosts',
  'changes',
  'metrics-browser',
  'cardinality',
  'map',
  'alerts',
] as const;
export type View = (typeof VIEWS)[number];

export interface Place {
  view: View;
  params: URLSearchParams;
}

/** Kept when the view changes. */
const COMMON = ['from', 'to', 'refresh', 'tz', 'tenant'];

function read(): Place {
  const name = location.pathname.slice(location.pathname.lastIndexOf('/') + 1);
  const params = new URLSearchParams(location.search);
  if (name === 'graph' || name === 'query') return fromPrometheus(params);
  if (location.hash.startsWith('#/')) return fromAlertmanager(params);
  return { view: VIEWS.find((view) => view === name) ?? '', params };
}

/** Links in alerts lead to `/graph?g0.expr=…` or `/query?…`, with `g0.range_input`, the length, and `g0.end_input`. */
function fromPrometheus(old: URLSearchParams): Place {
  const params = new URLSearchParams([...old].filter(([name]) => COMMON.includes(name)));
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

/** Links in notifications lead to `/#/alerts?receiver=…&filter=…` and `/#/silences/new?filter=…&comment=…`. */
function fromAlertmanager(params: URLSearchParams): Place {
  const [path = '', ...query] = location.hash.split('?');
  const old = new URLSearchParams(query.join('?'));
  const isNew = path.startsWith('#/silences/new');
  if (isNew) params.set('silence', old.get('filter') ?? '');
  for (const name of isNew ? ['comment'] : ['receiver', 'filter']) {
    const value = old.get(name);
    if (value) params.set(name, value);
  }
  return { view: 'alerts', params };
}

let current = read();
const listeners = new Set<() => void>();

/** Moves on with each refresh and each new question; all charts of a view end at the same moment. */
export const now = new Store(Date.now());

const question = ({ view, params }: Place) =>
  JSON.stringify([view, params.getAll('q'), params.get('from'), params.get('to')]);

function changed() {
  const before = current;
  current = read();
  if (question(before) !== question(current)) now.set(Date.now());
  for (const listener of listeners) listener();
}

addEventListener('popstate', changed);

export function place(): Place {
  return current;
}

export function usePlace(): Place {
  return useSyncExternalStore(listeners, place);
}

/** The address of a view. Parameters that every view knows are kept. */
export function addressOf(view: View, params: Record<string, string | string[] | undefined> = {}): string {
  const search = new URLSearchParams();
  for (const name of COMMON) {
    const value = current.params.get(name);
    if (value !== null && !(name in params)) search.set(name, value);
  }
  for (const [name, value] of Object.entries(params)) {
    for (const one of Array.isArray(value) ? value : value === undefined ? [] : [value])
      search.append(name, one);
  }
  const text = search.toString();
  return `./${view}${text ? `?${text}` : ''}`;
}

/** Changes parameters of this view. `replace` if Back shouldn't come back to what was before. */
export function change(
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
  go(`./${current.view}${text ? `?${text}` : ''}`, { replace });
}

/** Adds a value to a parameter that has many, or takes it away. */
export function toggled(name: string, value: string): Record<string, string[]> {
  const values = current.params.getAll(name);
  return { [name]: values.includes(value) ? values.filter((other) => other !== value) : [...values, value] };
}

/** A parameter that follows a hand. The address gets it when the hand rests: browsers limit how often it changes. */
export function useSettling(name: string) {
  const settled = usePlace().params.get(name) ?? '';
  const [moving, move] = useState<string>();
  useLayoutEffect(() => {
    if (moving === undefined) return;
    const timer = setTimeout(() => {
      change({ [name]: moving || undefined }, { replace: true });
      move(undefined);
    }, 200);
    return () => clearTimeout(timer);
  }, [name, moving]);
  return [moving ?? settled, move] as const;
}

export function go(address: string, { replace = false }: { replace?: boolean } = {}) {
  if (new URL(address, location.href).href === location.href) return;
  history[replace ? 'replaceState' : 'pushState'](null, '', address);
  changed();
}

/** Follows links to other views without loading the page again, unless a new tab is wanted. */
export function followLinks(event: MouseEvent) {
  const link = (event.target as Element | null)?.closest?.('a[href^="./"]');
  const plain = !event.defaultPrevented && event.button === 0;
  if (!link || !plain || event.metaKey || event.ctrlKey || event.shiftKey || event.altKey) return;
  const address = link.getAttribute('href') ?? './';
  const name = address.slice(2).replace(/[?#].*/, '');
  // Files of the node are no views.
  if (!VIEWS.some((view) => view === name)) return;
  event.preventDefault();
  const before = current.view;
  go(address);
  if (before !== current.view) scrollTo(0, 0);
}
