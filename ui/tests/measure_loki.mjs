// Counts how many queries run from the Loki dashboards (*.json) and rule files (*.yaml, *.yml) in a folder,
// and lists the queries that fail:
//
// node tests/measure_loki.mjs FOLDER [LOKI_URL]
//
// With the URL of a real Loki, queries that Loki refuses too are counted separately.
//
// The queries of dashboards are made by the code of the web UI, with the default variables. The node has no
// lines, so this shows that a query is accepted and evaluated, and not that its result is right.

import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { load as parseYaml } from 'js-yaml';
import { Cluster, QUIET } from './cluster.mjs';
import { loaderOf } from './load.mjs';

const load = loaderOf('dashboard');
const { labelQueryOf, samplesRequestOf } = await load('loki');
const { modelOf } = await load('model');
const { queriesOf, targetsOf } = await load('queries');
const { isForLoki, isOnlyLogQl, sourcesOf } = await load('sources');
const { definitionsOf, resolve } = await load('variables');

const [folder, lokiUrl] = process.argv.slice(2);
if (!folder) throw new Error('usage: node tests/measure_loki.mjs FOLDER [LOKI_URL]');

const BAR = 0.95;
const WIDTH = 800;
const toMs = Date.now();
const SPAN = { fromMs: toMs - 3_600e3, toMs };
const RANGE = { start: `${SPAN.fromMs}000000`, end: `${toMs}000000` };

/** A request as `make` returns it, or the error that prevents it. */
function attempt(name, make) {
  try {
    return { name, request: make() };
  } catch (error) {
    return { name, error: error.message };
  }
}

function variableRequest(query) {
  const { label, selector } = labelQueryOf(query);
  const path = label === undefined ? 'labels' : `label/${encodeURIComponent(label)}/values`;
  return [path, { ...RANGE, ...(selector && { query: selector }) }];
}

function targetRequest(panel, target, scope, sources) {
  const [query] = queriesOf({ ...panel, targets: [target] }, scope, SPAN, 'UTC', WIDTH, sources);
  if (!query.isLogQl) throw new Error('it would be sent as PromQL');
  if (!query.search) return samplesRequestOf(query);
  return ['query_range', { query: query.expr, ...RANGE, limit: 100 }];
}

async function dashboardQueries(source) {
  const { dashboard, sections } = modelOf(source);
  const sources = sourcesOf(dashboard);
  const found = [];
  // The node has no lines, so each variable gets an example value. Otherwise it would have no value to fill
  // in.
  const lookUp = async (query, _, isLoki) => {
    if (isLoki && query) found.push(attempt('a variable', () => variableRequest(query)));
    return ['example'];
  };
  const choices = { valuesOf: () => [], checked: new Set() };
  const { scope } = await resolve(definitionsOf(dashboard, sources), choices, SPAN, lookUp);
  for (const { json: panel } of sections.flatMap(({ panels }) => panels)) {
    const targets = panel.type === 'text' ? [] : targetsOf(panel);
    for (const target of targets.filter(({ hide, expr }) => hide !== true && expr?.trim()))
      if (isForLoki(panel, target, sources) || isOnlyLogQl(target.expr))
        found.push(
          attempt(`${panel.title} ${target.refId}`, () => targetRequest(panel, target, scope, sources)),
        );
  }
  return found;
}

const ruleQueries = (source) =>
  parseYaml(source)
    .groups.flatMap(({ rules }) => rules ?? [])
    .map(({ alert, record, expr }) => ({
      name: alert ?? record,
      request: ['query', { query: expr, time: RANGE.end }],
    }));

/** The error of a request, if it has one. */
async function refusal(url, [path, params]) {
  const response = await fetch(`${url}/loki/api/v1/${path}`, {
    method: 'POST',
    body: new URLSearchParams(params),
  });
  const body = await response.text();
  return response.ok ? undefined : `${response.status} ${body.trim()}`;
}

const totals = { files: 0, queries: 0, run: 0, refusedByBoth: 0, panels: 0, shown: 0 };

async function countQueries(cluster, file, queries) {
  for (const { name, request, error: unmade } of queries) {
    totals.queries++;
    const error = unmade ?? (await refusal(cluster.url(), request));
    if (!error) {
      totals.run++;
      continue;
    }
    const ofLoki = lokiUrl && request && (await refusal(lokiUrl, request));
    if (ofLoki?.startsWith('4')) totals.refusedByBoth++;
    console.log(`${file}: ${name}: ${request?.[1].query?.replace(/\s+/g, ' ') ?? ''}\n  Quorate: ${error}`);
    if (lokiUrl && request) console.log(`  Loki: ${ofLoki ?? 'runs it'}`);
  }
}

/** Counts the panels that can be shown. A panel may be unsupported even if its query runs. */
async function countPanels(cluster, file, body) {
  const headers = { 'Content-Type': 'application/json' };
  const response = await fetch(`${cluster.url()}/api/v1/dashboard_check`, { method: 'POST', headers, body });
  const { data, error } = await response.json();
  if (!response.ok) return console.log(`${file}: is not imported: ${error}`);
  totals.panels += data.panels;
  totals.shown += data.shown;
  for (const { title, missing } of data.problems)
    console.log(`${file}: the panel ${title} needs ${missing.join(', ')}`);
}

const cluster = await Cluster.start(1, QUIET);
try {
  for (const file of readdirSync(folder).filter((name) => /\.(json|ya?ml)$/.test(name))) {
    const source = readFileSync(join(folder, file), 'utf8');
    const isDashboard = file.endsWith('.json');
    const queries = isDashboard ? await dashboardQueries(source) : ruleQueries(source);
    if (queries.length === 0) console.log(`${file}: has no query for Loki`);
    await countQueries(cluster, file, queries);
    if (isDashboard) await countPanels(cluster, file, source);
    totals.files++;
  }
} finally {
  await cluster.stop();
}
const { files, queries, run, refusedByBoth, panels, shown } = totals;
console.log(
  `\n${run} of ${queries} queries in ${files} files run: ${((100 * run) / queries).toFixed(1)} %; the bar is ${100 * BAR} %`,
);
if (lokiUrl) console.log(`Loki refuses ${refusedByBoth} of the other ${queries - run} too`);
console.log(`${shown} of ${panels} panels are shown, for any data source`);
process.exitCode = run >= BAR * queries ? 0 : 1;
