// Functions that change a notification configuration. Each returns a new configuration, and keeps the keys
// that it doesn't know.

import { withValue } from '../../dashboard/edit';
import type { Json } from '../../dashboard/frame';
import { isObject, list, object, objects, text } from '../../dashboard/read';

const SUFFIX = '_configs';

/**
 * The first route has a shorter `group_wait` than Alertmanager's default of 30 s. With the default, a new
 * user would wonder whether anything works.
 */
const FIRST_ROUTE = { group_by: ['alertname'], group_wait: '10s' };

export interface Integration {
  /** The kind of integration, such as `slack`. */
  kind: string;
  json: Json;
}

export const namesIn = (items: unknown) => objects(items).map((item) => text(item['name']));

/** Sets a list, or removes its key if it is empty. */
export const withList = (json: Json, key: string, items: unknown[]) =>
  withValue(json, [key], items.length > 0 ? items : undefined);

/** Replaces an item, or adds one if `at` is the list's length. */
const put = (items: unknown, at: number, item: Json) => [
  ...objects(items).slice(0, at),
  item,
  ...objects(items).slice(at + 1),
];

export const without = (json: Json, key: string, at: number) =>
  withList(
    json,
    key,
    objects(json[key]).filter((_, place) => place !== at),
  );

/** Swaps an item of a list with the one before it. */
export function raised(json: Json, key: string, at: number): Json {
  const items = objects(json[key]);
  items.splice(at - 1, 0, ...items.splice(at, 1));
  return withList(json, key, items);
}

export const integrationsOf = (receiver: Json): Integration[] =>
  Object.keys(receiver)
    .filter((key) => key.endsWith(SUFFIX))
    .flatMap((key) =>
      list(receiver[key]).map((json) => ({ kind: key.slice(0, -SUFFIX.length), json: object(json) })),
    );

/**
 * Converts Telegram's `chat_id` to a bigint. Alertmanager accepts only a number there, and a JavaScript
 * number might round it.
 */
function typed({ kind, json }: Integration): Json {
  const chat = text(json['chat_id']);
  return kind === 'telegram' && /^-?[1-9]\d*$/.test(chat) ? { ...json, chat_id: BigInt(chat) } : json;
}

export function withIntegrations(receiver: Json, integrations: Integration[]): Json {
  const kinds = new Set([...integrationsOf(receiver), ...integrations].map(({ kind }) => kind));
  return [...kinds].reduce(
    (json, kind) => withList(json, kind + SUFFIX, integrations.filter((one) => one.kind === kind).map(typed)),
    receiver,
  );
}

/** Changes each mapping of a list, if the list is there. */
const mapped = (json: Json, key: string, change: (item: Json) => Json) =>
  Array.isArray(json[key]) ? { ...json, [key]: objects(json[key]).map(change) } : json;

const withSchedules = (config: Json, change: (schedule: Json) => Json) =>
  mapped(config, 'receivers', (one) =>
    isObject(one['on_call']) ? { ...one, on_call: change(one['on_call']) } : one,
  );

function withReceiverRenamed(config: Json, from: unknown, to: unknown): Json {
  const at = (key: string) => (json: Json) => (json[key] === from ? { ...json, [key]: to } : json);
  const route = (json: Json): Json =>
    mapped(mapped(at('receiver')(json), 'escalations', at('receiver')), 'routes', route);
  const others = withSchedules(mapped(config, 'people', at('receiver')), at('fallback'));
  return isObject(config['route']) ? { ...others, route: route(config['route']) } : others;
}

/**
 * Adds or replaces a receiver. If it is renamed, so are the references to it. The first receiver of a
 * configuration gets all alerts.
 */
export function withReceiver(config: Json, at: number, receiver: Json): Json {
  const old = objects(config['receivers'])[at];
  const route = config['route'] ?? { receiver: receiver['name'], ...FIRST_ROUTE };
  const changed = { ...config, route, receivers: put(config['receivers'], at, receiver) };
  return old ? withReceiverRenamed(changed, old['name'], receiver['name']) : changed;
}

/** Adds or replaces a person. If the person is renamed, so are the references in the layers of schedules. */
export function withPerson(config: Json, at: number, person: Json): Json {
  const from = objects(config['people'])[at]?.['name'];
  const layer = (json: Json) =>
    list(json['people']).includes(from)
      ? { ...json, people: list(json['people']).map((name) => (name === from ? person['name'] : name)) }
      : json;
  const changed = { ...config, people: put(config['people'], at, person) };
  return withSchedules(changed, (schedule) => mapped(schedule, 'layers', layer));
}

/**
 * Changes the route that the indexes in `path` lead to. If the last index is past the existing routes, a new
 * route is added.
 */
export function withRoute(config: Json, path: number[], change: (route: Json) => Json): Json {
  const below = (route: Json, [at, ...rest]: number[]): Json =>
    at === undefined
      ? change(route)
      : { ...route, routes: put(route['routes'], at, below(object(objects(route['routes'])[at]), rest)) };
  return { ...config, route: below(object(config['route']), path) };
}

/** A route's matchers, including those under the deprecated keys. */
export function matchersOf(route: Json): string[] {
  const older = (key: string, operator: string) =>
    Object.entries(object(route[key])).map(([name, value]) => name + operator + JSON.stringify(text(value)));
  return [
    ...list(route['matchers']).map((one) => text(one)),
    ...older('match', '='),
    ...older('match_re', '=~'),
  ];
}
