// When a variable is renamed, renames its uses too.

import type { Json } from './frame';
import { REFERENCE } from './interpolate';
import { type Model, modelOf, sourceOf } from './model';
import { isObject, object, objects, text } from './read';

/** While a form renames a variable, this key holds the old name, which the dashboard's texts still use. */
const USED_AS = '__usedAs';
/** A parameter of a link that sets a variable. */
const PARAMETER = /(?<=[?&]var-)\w+(?==)/g;

type Names = ReadonlyMap<string, string>;

const variablesOf = (dashboard: Json) => objects(object(dashboard['templating'])['list']);

/** Returns the changed variable. If it was renamed, its original name is stored in it. */
export const withFormerName = (changed: Json, before: Json): Json =>
  changed['name'] === before['name']
    ? changed
    : { ...changed, [USED_AS]: before[USED_AS] ?? text(before['name']) };

export const hasRenamedVariable = (dashboard: Json) => variablesOf(dashboard).some((one) => USED_AS in one);

function renamedText(given: string, names: Names): string {
  return given.replace(REFERENCE, (reference, ...groups: (string | undefined)[]) => {
    const [name = ''] = (groups[0] ?? groups[1] ?? groups[3] ?? '').split('.');
    return reference.replace(name, names.get(name) ?? name);
  });
}

function renamed(value: unknown, key: string, names: Names): unknown {
  if (Array.isArray(value)) return value.map((item) => renamed(item, key, names));
  if (isObject(value)) {
    const entries = Object.entries(value).filter(([name]) => name !== USED_AS);
    return Object.fromEntries(entries.map(([name, item]) => [name, renamed(item, name, names)]));
  }
  if (typeof value !== 'string') return value;
  if (key === 'repeat') return names.get(value) ?? value;
  const changed = renamedText(value, names);
  // Only a link that begins with `?` stays on this dashboard. Other links set another dashboard's variables,
  // which keep their names.
  return changed.startsWith('?') ? changed.replace(PARAMETER, (name) => names.get(name) ?? name) : changed;
}

/** Returns the model with the new names of its variables in all queries, texts, links and repetitions. */
export function withRenamedUses(model: Model): Model {
  if (!hasRenamedVariable(model.dashboard)) return model;
  const pairs = variablesOf(model.dashboard).map((one) => [text(one[USED_AS]), text(one['name'])] as const);
  const names = new Map(pairs.filter(([former]) => former));
  return modelOf(JSON.stringify(renamed(JSON.parse(sourceOf(model)), '', names)));
}
