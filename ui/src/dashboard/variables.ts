// A dashboard's variables: their definitions, their options, and which of these are selected.

import { type Sampling, UNMEASURED } from '../intervals';
import type { Span } from '../time';
import { filtersIn, filterText, parseFilter } from './filters';
import type { Json } from './frame';
import {
  ALL,
  type Binding,
  interpolate,
  interpolateQuery,
  LOGQL,
  type Option,
  referencesOf,
  type Scope,
  without,
  withValues,
} from './interpolate';
import { builtIns, intervalMs, intervalText, roundInterval, STEP_VARIABLE } from './intervals';
import { patternOf } from './patterns';
import { hasStepVariable } from './queries';
import { isObject, list, messageOf, number, object, objects, text, Unsupported } from './read';
import { isPrometheus, isVariableForLoki, sourcesOf, typeOf } from './sources';

const MAX_VARIABLES = 200;
export const MAX_OPTIONS = 20_000;
/** The number of values that a regular expression matches before the page gets to handle events. */
const BATCH = 1_000;
const AUTO = '$__auto';
/** Outside of panels, the step is computed as if for a chart with this many points. */
const STEPS = 1_000;

interface Definition {
  name: string;
  type: string;
  label: string;
  hidden: boolean;
  /** Whether the user can select several values. */
  multi: boolean;
  includeAll: boolean;
  query: string;
  /** The type of data source for the variable's query, or an empty string if the file doesn't say. */
  source: string;
  /** The other variables that this variable uses. */
  needs: string[];
  json: Json;
}

export interface Variable extends Binding {
  definition: Definition;
  options: Option[];
  /** Why the options are missing or incomplete. */
  problem?: string;
}

/** Finds the values of a variable's query, in which the other variables are filled in. */
type Lookup = (query: string, followsTime: boolean, isForLoki: boolean) => Promise<string[]>;

/**
 * Measures the sample intervals of a PromQL query's series. In the result, `slowestMs` is keyed by the
 * query's text.
 */
type Measure = (query: string) => Promise<Sampling>;

const scalar = (value: unknown) => (typeof value === 'number' ? String(value) : text(value));

const PICKED = ['query', 'custom', 'interval', 'textbox', 'switch', 'adhoc'];

/**
 * Returns a variable's query as text. Loki's data source stores the query as an object, whose `type` is 0 for
 * label names and 1 for label values.
 */
export function queryOf(query: unknown, source: string): string {
  if (!isObject(query)) return scalar(query);
  if (source !== 'loki' || query['type'] === undefined) return scalar(query['query']);
  if (number(query['type']) === 0) return 'label_names()';
  const [stream, label] = [text(query['stream']).trim(), text(query['label'])];
  return `label_values(${stream && `${stream}, `}${label})`;
}

export function definitionsOf(dashboard: Json, sources = sourcesOf(dashboard)): Definition[] {
  // A file that was exported for sharing has its constants among its inputs.
  const inputs = objects(dashboard['__inputs'])
    .filter((input) => input['type'] === 'constant')
    .map((input): Json => ({ ...input, query: input['value'] }));
  const all = [...inputs, ...objects(object(dashboard['templating'])['list'])];
  const byName = new Map(all.map((json) => [text(json['name']), json]));
  return Array.from(byName, ([name, json]) => {
    const type = text(json['type'], 'query');
    const source = isVariableForLoki(json, sources) ? 'loki' : typeOf(json['datasource'], sources);
    const query = queryOf(json['query'], source);
    const used = referencesOf(`${query} ${text(json['regex'])} ${text(json['allValue'])}`);
    const isList = type === 'query' || type === 'custom';
    return {
      name,
      type,
      label: text(json['label']) || name,
      hidden: !PICKED.includes(type) || number(json['hide']) === 2,
      multi: isList && json['multi'] === true,
      includeAll: isList && json['includeAll'] === true,
      query,
      source,
      needs: [...new Set(used)].filter((other) => other !== name && byName.has(other)),
      json,
    };
  });
}

/**
 * Returns the variables that use the variable `name`, directly or through others. The result includes `name`
 * if that variable is part of a cycle.
 */
export function dependentsOf(name: string, definitions: Definition[]): Set<string> {
  const found = new Set<string>();
  const open = [name];
  for (const used of open) {
    for (const other of definitions) {
      if (found.has(other.name) || !other.needs.includes(used)) continue;
      found.add(other.name);
      open.push(other.name);
    }
  }
  return found;
}

const optionOf = (value: string): Option => ({ text: value, value });

const optionsIn = (saved: unknown): Option[] =>
  objects(saved).map((option) => ({ text: scalar(option['text']), value: scalar(option['value']) }));

/** Parses `a, b\,c, text : value`. */
function listedOptions(query: string): Option[] {
  const entries = query.split(/(?<!\\),/).map((entry) => entry.replaceAll('\\,', ',').trim());
  return entries.filter(Boolean).map((entry) => {
    const at = entry.lastIndexOf(' : ');
    return at < 0 ? optionOf(entry) : { text: entry.slice(0, at).trim(), value: entry.slice(at + 3).trim() };
  });
}

/** Keeps the values that match, and reduces each to its first group or to its groups `text` and `value`. */
async function extracted(values: string[], regex: string): Promise<Option[]> {
  if (!regex) return values.map(optionOf);
  const pattern = patternOf(regex);
  const partsOf = (whole: string) => {
    const matches = pattern.matches(whole);
    const named = (name: string) => matches.find(({ groups }) => groups?.[name])?.groups?.[name];
    const value = named('value') ?? named('text');
    if (value !== undefined) return [{ text: named('text') ?? value, value }];
    return matches.map((match) => optionOf(match.length > 1 ? (match[1] ?? '') : whole));
  };
  let options: Option[] = [];
  for (let start = 0; start < values.length; start += BATCH) {
    if (start > 0) await new Promise((resolve) => setTimeout(resolve));
    options = options.concat(values.slice(start, start + BATCH).flatMap(partsOf));
  }
  return options;
}

const ascending = <T>(a: T, b: T) => Number(a > b) - Number(a < b);
const firstNumber = (name: string) => Number(/\d+/.exec(name)?.[0] ?? -1);

/**
 * The sort orders. Grafana numbers them from 1, with two numbers for each: first ascending, then descending.
 */
const ORDERS: ((a: string, b: string) => number)[] = [
  ascending,
  (a, b) => ascending(firstNumber(a), firstNumber(b)),
  (a, b) => ascending(a.toLowerCase(), b.toLowerCase()),
  new Intl.Collator(undefined, { sensitivity: 'accent', numeric: true }).compare,
];

function sorted(options: Option[], sort: number): Option[] {
  const order = ORDERS[Math.ceil(sort / 2) - 1];
  if (!order) return options;
  options.sort((a, b) => order(a.text, b.text));
  return sort % 2 === 0 ? options.reverse() : options;
}

/**
 * Returns the scope for a variable's query. In `query_result`, the step and the rate interval depend on the
 * sample intervals of the query's series.
 */
async function scopeFor({ query, source }: Definition, scope: Scope, span: Span, measure: Measure) {
  const [, inner] = /^\s*query_result\s*\((.*)\)\s*$/s.exec(query) ?? [];
  const usesStep = !!inner && hasStepVariable(interpolateQuery(inner, without(scope, STEP_VARIABLE)));
  if (!usesStep || !isPrometheus(source)) return { own: scope, notes: [] };
  const expr = interpolateQuery(inner, scope);
  const { leastStepMs, slowestMs, notes } = await measure(expr);
  const resolution = { maxDataPoints: STEPS, leastStepMs, slowestMs: slowestMs.get(expr) };
  return { own: withValues(scope, builtIns(span, resolution)), notes };
}

/**
 * Returns the options of a query variable. `isCut` is set if the query returned more values than were
 * examined, even if the regular expression kept only a few of them.
 */
async function queriedOptions({ query, source, json }: Definition, scope: Scope, lookUp: Lookup) {
  const isForLoki = source === 'loki';
  if (!isForLoki && !isPrometheus(source)) throw new Unsupported(`the data source ${JSON.stringify(source)}`);
  const filled = interpolateQuery(query, scope, isForLoki ? LOGQL : undefined).trim();
  const values = await lookUp(filled, number(json['refresh']) === 2, isForLoki);
  const regex = interpolate(text(json['regex']), scope, 'regex');
  const distinct = new Map<string, Option>();
  for (const option of await extracted(values.slice(0, MAX_OPTIONS), regex))
    if (!distinct.has(option.value)) distinct.set(option.value, option);
  const [found, fixed] = [
    [...distinct.values()],
    optionsIn(json['staticOptions']).filter(({ value }) => !distinct.has(value)),
  ];
  const [sort, order] = [number(json['sort']) ?? 0, json['staticOptionsOrder']];
  const options =
    order === 'sorted'
      ? sorted([...found, ...fixed], sort)
      : order === 'after'
        ? [...sorted(found, sort), ...fixed]
        : [...fixed, ...sorted(found, sort)];
  return { options, isCut: values.length > MAX_OPTIONS };
}

function givenOptions({ type, query, json }: Definition, outer: Scope): Option[] {
  const scope = without(outer, STEP_VARIABLE);
  if (type === 'custom' || type === 'interval') {
    const listed = query ? listedOptions(interpolate(query, scope)) : optionsIn(json['options']);
    const options = listed.filter(({ value }) => value !== ALL && !value.startsWith(AUTO));
    return type === 'interval' && json['auto'] === true
      ? [{ text: 'auto', value: AUTO }, ...options]
      : options;
  }
  // The first option of a switch means on.
  if (type === 'switch')
    return ['true', 'false'].map((usual, at) => optionsIn(json['options'])[at] ?? optionOf(usual));
  if (type === 'constant' || type === 'textbox') return [optionOf(interpolate(query, scope))];
  return [optionOf(type === 'datasource' ? 'Quorate' : '')];
}

/** The values that were selected when the file was saved. */
function savedValues({ json }: Definition): string[] {
  const saved = object(json['current'])['value'];
  // Some dashboard generators nest the selection one level deeper.
  const value = isObject(saved) ? saved['value'] : saved;
  return value === undefined ? [] : (Array.isArray(value) ? list(value) : [value]).map(scalar);
}

/** What the URL selects. */
interface Choices {
  valuesOf(name: string): string[];
  /**
   * The variables whose values must be among their options, because a variable that they depend on has just
   * changed. Other variables keep any value. So a link to a host that no longer exists shows that host
   * without data, instead of showing another host.
   */
  checked: ReadonlySet<string>;
  /**
   * The values that each variable had the last time that the URL didn't select any for it. These values stay
   * selected while they are among the options, so that zooming or the arrival of a new host doesn't change
   * which host is shown.
   */
  defaults?: ReadonlyMap<string, string[]>;
}

function selectionOf({ definition, options, problem, allValue }: Variable, choices: Choices): Binding {
  const { name, type, multi, includeAll } = definition;
  const given = PICKED.includes(type) ? choices.valuesOf(name) : [];
  if (type === 'adhoc') {
    // An empty value says that the user has removed all filters of the file.
    const own =
      given.length > 0 ? given.filter(Boolean).map(parseFilter) : filtersIn(definition.json['filters']);
    // `baseFilters` are ignored, because Grafana uses them only to narrow its suggestions.
    const filters = own.filter(({ key }) => key);
    const isUsable = definition.source === 'loki' || isPrometheus(definition.source);
    const adHoc = { isForLoki: definition.source === 'loki', filters: isUsable ? filters : [] };
    return { selected: own.map((filter) => optionOf(filterText(filter))), adHoc };
  }
  if (type === 'textbox') {
    const typed = given[0] ?? savedValues(definition)[0];
    return { selected: typed === undefined ? options : [optionOf(typed)] };
  }
  const byValue = new Map(options.map((option) => [option.value, option]));
  const byText = new Map(options.map((option) => [option.text, option]));
  const known = (value: string) => byValue.get(value.startsWith(AUTO) ? AUTO : value) ?? byText.get(value);
  const isIncomplete = problem !== undefined;
  const all = { selected: options, isAll: true, isIncomplete };
  // When a variable is set to All and filled into a link, the link has the variable's `allValue` instead of
  // All.
  const meansAll = (value: string) =>
    value === ALL || ((value === 'All' || (!!allValue && value === allValue)) && !known(value));
  const isFree = !choices.checked.has(name) || isIncomplete;
  for (const values of [given, choices.defaults?.get(name) ?? [], savedValues(definition)]) {
    if (includeAll && values.some(meansAll)) return all;
    const selected = values.flatMap(
      (value) => known(value) ?? (values === given && isFree && value !== ALL ? optionOf(value) : []),
    );
    if (selected.length > 0) return { selected: multi ? selected : selected.slice(0, 1) };
  }
  if (includeAll) return all;
  return options[0] ? { selected: [options[0]] } : { selected: [{ text: 'None', value: '' }], isIncomplete };
}

function autoInterval({ json }: Definition, { fromMs, toMs }: Span): Option {
  const stepMs = roundInterval((toMs - fromMs) / Math.max(1, number(json['auto_count']) ?? 30));
  const value = intervalText(Math.max(stepMs, intervalMs(text(json['auto_min'], '10s')) ?? 0));
  return { text: value, value };
}

/** The values that stand for a variable's selection in the URL. */
export const urlValuesOf = (variable: Variable): string[] =>
  variable.isAll ? [ALL] : variable.selected.map(({ value }) => value);

export interface Resolved {
  variables: Variable[];
  /** The variables, and the built-in ones for the dashboard's time range. */
  scope: Scope;
}

/**
 * Finds the options and the selection of each variable. A variable is resolved after the variables that it
 * uses.
 */
export async function resolve(
  definitions: Definition[],
  choices: Choices,
  span: Span,
  lookUp: Lookup,
  given: Record<string, string> = {},
  measure: Measure = async () => UNMEASURED,
): Promise<Resolved> {
  if (definitions.length > MAX_VARIABLES)
    throw new Error(`The dashboard has ${definitions.length} variables, and the limit is ${MAX_VARIABLES}.`);
  const builtIn = { ...builtIns(span, { maxDataPoints: STEPS }), ...given };
  const scope = new Map(withValues(new Map(), builtIn));
  const started = new Map<string, Promise<Variable>>();
  const load = async (definition: Definition): Promise<Variable> => {
    const { name, needs, json, multi, includeAll } = definition;
    const variable: Variable = { definition, options: [], selected: [], isMulti: multi || includeAll };
    try {
      if (needs.length > 0 && dependentsOf(name, definitions).has(name))
        throw new Error(`It depends on itself through ${needs.map((other) => `$${other}`).join(', ')}.`);
      await Promise.all(definitions.filter((other) => needs.includes(other.name)).map(start));
      variable.allValue = interpolate(text(json['allValue']), scope);
      const { own, notes } = await scopeFor(definition, scope, span, measure);
      const { options, isCut } =
        definition.type === 'query'
          ? await queriedOptions(definition, own, lookUp)
          : { options: givenOptions(definition, scope), isCut: false };
      variable.options = options.slice(0, MAX_OPTIONS);
      if (options.length === 0 && notes.length > 0) variable.problem = notes.join(' ');
      if (isCut || options.length > MAX_OPTIONS)
        variable.problem = `Only its first ${MAX_OPTIONS} values are used.`;
    } catch (error) {
      variable.problem = messageOf(error);
    }
    Object.assign(variable, selectionOf(variable, choices));
    const isAuto = definition.type === 'interval' && variable.selected[0]?.value === AUTO;
    scope.set(name, isAuto ? { selected: [autoInterval(definition, span)] } : variable);
    return variable;
  };
  const start = (definition: Definition): Promise<Variable> => {
    const loading = started.get(definition.name) ?? load(definition);
    started.set(definition.name, loading);
    return loading;
  };
  return { variables: await Promise.all(definitions.map(start)), scope };
}
