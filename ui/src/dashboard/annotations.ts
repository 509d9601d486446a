// The annotations of a dashboard: those that were posted to the node, and those that its queries find.

import { request } from '../api';
import type { Sampling } from '../intervals';
import { silentSinceMs } from '../liveness';
import { msOf } from '../logs/lines';
import type { Mark } from '../marks';
import type { Annotation } from '../openapi';
import { count } from '../units';
import type { Frame, Json } from './frame';
import { displayed, interpolate, type Scope } from './interpolate';
import type { DashboardTime } from './intervals';
import { type Query, queriesOf } from './queries';
import { list, messageOf, number, object, objects, text } from './read';
import { panelData } from './requests';
import { withLabels } from './results';
import { isPrometheus, type Sources, typeOf } from './sources';

const MAX_LAYERS = 20;
const MAX_MARKS = 1_000;
/** Grafana's default for posted annotations. */
const DEFAULT_LIMIT = 100;
/** The approximate number of steps in a query for annotations. */
const STEPS = 1_000;

export const OWN_SOURCE = { type: 'grafana', uid: '-- Grafana --' };
/** The layer that shows the annotations posted for the dashboard. Grafana adds this layer to files that lack it. */
const BUILT_IN: Json = {
  builtIn: 1,
  name: 'Annotations',
  enable: true,
  hide: true,
  iconColor: 'blue',
  type: 'dashboard',
  datasource: OWN_SOURCE,
};

/** The entries of `annotations.list`. */
export function layersOf(dashboard: Json): Json[] {
  const given = objects(object(dashboard['annotations'])['list']);
  return given.some(({ builtIn }) => builtIn) ? given : [BUILT_IN, ...given];
}

export const isPosted = ({ builtIn, datasource }: Json) =>
  !!builtIn ||
  [datasource, object(datasource)['uid'], object(datasource)['type']].some((name) =>
    /^(-- )?grafana( --)?$/i.test(text(name)),
  );

/** Returns the layer's `target`. Older files have the keys of `target` in the layer itself. */
export const targetOf = (layer: Json): Json => ({
  ...layer,
  ...Object.fromEntries(Object.entries(object(layer['target'])).filter(([, value]) => value !== '')),
});

export interface PlacedMark extends Mark {
  /** Returns whether the panel with this id shows the mark. */
  isFor: (panelId: number) => boolean;
}

interface Setting {
  uid: string;
  scope: Scope;
  time: DashboardTime;
  sources: Sources;
}

type Found = Omit<Mark, 'colour'> & { panelId?: number };

async function posted(
  layer: Json,
  { uid, scope, time }: Setting,
  notes: string[],
  signal: AbortSignal,
): Promise<Found[]> {
  const { type, tags, matchAny, limit, queryType } = targetOf(layer);
  // Time regions are not supported, and the node's check has already warned about them.
  if (queryType === 'timeRegions') return [];
  const isByTags = type ? type !== 'dashboard' : list(tags).length > 0;
  const wanted = Math.min(MAX_MARKS, Math.floor(number(limit) || DEFAULT_LIMIT));
  const search = new URLSearchParams({
    from: String(Math.floor(time.fromMs)),
    to: String(Math.ceil(time.toMs)),
    limit: String(wanted),
  });
  if (isByTags) {
    // A variable with several values gives a tag for each.
    for (const tag of list(tags).flatMap((tag) => interpolate(text(tag), scope, 'join:\0').split('\0')))
      search.append('tags', tag);
    if (!search.has('tags')) return [];
    search.set('matchAny', String(matchAny === true));
  } else search.set('dashboardUID', uid);
  const found: Annotation[] = await request(`./api/annotations?${search}`, { signal }).then(
    (response) => response.json(),
    // Treat two errors as an empty list: a cluster stores no annotations until its upgrade is finalized, and
    // a node of an earlier release lacks the route.
    (error) => (error.code === 'disabled' || error.status === 404 ? [] : Promise.reject(error)),
  );
  if (found.length === wanted) notes.push(`Only the newest ${count(wanted)} are shown.`);
  return found.map((one) => ({
    fromMs: one.time,
    toMs: one.timeEnd,
    title: text(layer['name']),
    text: one.text,
    tags: one.tags,
    ...(!isByTags && one.panelId > 0 && { panelId: one.panelId }),
  }));
}

/**
 * Finds the annotations in a query's result. As in Grafana, each run of positive values becomes one
 * annotation, and so does each log line.
 */
function foundIn(layer: Json, frames: Frame[], stepMs: number, scope: Scope): Found[] {
  const target = targetOf(layer);
  const keys = text(target['tagKeys']).split(/\s*,\s*/);
  const describe = (labels: Record<string, string>, otherwise: string) => {
    const own = new Map(Object.entries(labels));
    const filled = (key: string) => withLabels(displayed(text(target[key]), scope), labels);
    return {
      title: filled('titleFormat') || text(layer['name']),
      text: filled('textFormat') || otherwise,
      tags: keys.flatMap((key) => own.get(key) ?? []),
    };
  };
  return frames.flatMap(({ fields }) => {
    const lines = fields.find((field) => field.lines)?.lines;
    if (lines)
      return [...lines.values()].map(({ timeNs, text: line, labels, metadata, parsed }) => ({
        fromMs: msOf(timeNs),
        toMs: msOf(timeNs),
        ...describe({ ...labels, ...metadata, ...parsed }, line),
      }));
    const [times, series] = fields;
    const words = describe(series?.labels ?? {}, '');
    const found: Found[] = [];
    series?.values.forEach((value, at) => {
      if (!(Number(value) > 0)) return;
      const ms = Math.floor(Number(target['useValueForTime'] ? value : times?.values[at]));
      const last = found.at(-1);
      if (last && ms >= last.fromMs && ms <= last.toMs + stepMs) last.toMs = ms;
      else found.push({ fromMs: ms, toMs: ms, ...words });
    });
    return found;
  });
}

async function queried(
  layer: Json,
  { scope, time, sources }: Setting,
  notes: string[],
  signal: AbortSignal,
): Promise<Found[]> {
  const type = typeOf(layer['datasource'], sources);
  // Other data sources are not supported, and the node's check has already warned about them.
  if (type !== 'loki' && !isPrometheus(type)) return [];
  const { expr, interval, step, maxLines } = targetOf(layer);
  const panel = {
    datasource: layer['datasource'],
    targets: [{ refId: 'A', expr, interval: interval || step, maxLines }],
  };
  const adapted = (sampling?: Sampling) => queriesOf(panel, scope, time, time.zone, STEPS, sources, sampling);
  const wanted = { queries: adapted(), span: time, adapted };
  const { queries, frames, errors, warnings, cuts } = await panelData(wanted, false, signal);
  notes.push(...errors, ...warnings, ...cuts);
  const stepOf = (query: Query | undefined) =>
    query && 'at' in query && typeof query.at !== 'number' ? query.at.stepMs : 0;
  return foundIn(layer, frames, stepOf(queries[0]), scope);
}

/** Loads the marks of the given layers. Also returns notes about annotations that are missing. */
export async function marksOf(
  layers: Json[],
  setting: Setting,
  signal: AbortSignal,
): Promise<{ marks: PlacedMark[]; notes: string[] }> {
  const notes =
    layers.length > MAX_LAYERS ? [`Only the first ${MAX_LAYERS} kinds of annotations are shown.`] : [];
  const load = async (layer: Json): Promise<PlacedMark[]> => {
    const own: string[] = [];
    const found = await (isPosted(layer)
      ? posted(layer, setting, own, signal)
      : queried(layer, setting, own, signal)
    ).catch((error) => {
      // If the node doesn't respond, the view already shows a warning, so no note is added.
      if (!silentSinceMs.get()) own.push(messageOf(error));
      return [];
    });
    notes.push(...own.map((note) => `Annotations “${text(layer['name'])}”: ${note}`));
    const { ids, exclude } = object(layer['filter']);
    const passes = (id: number) => list(ids).length === 0 || list(ids).includes(id) !== (exclude === true);
    const colour = text(layer['iconColor']) || 'red';
    return found
      .filter(({ fromMs, toMs }) => toMs >= setting.time.fromMs && fromMs <= setting.time.toMs)
      .map(({ panelId, ...mark }) => ({
        ...mark,
        colour,
        isFor: (id) => passes(id) && (panelId ?? id) === id,
      }));
  };
  const all = (await Promise.all(layers.slice(0, MAX_LAYERS).map(load))).flat();
  if (all.length > MAX_MARKS)
    notes.push(`Only the newest ${count(MAX_MARKS)} of ${count(all.length)} annotations are shown.`);
  return { marks: all.sort((a, b) => a.toMs - b.toMs).slice(-MAX_MARKS), notes: notes.sort() };
}
