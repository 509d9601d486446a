// Counts the supported panels of the dashboards in a folder, and lists the panels whose texts differ from
// Grafana's. Usage: node oracle/measure.mjs FOLDER
//
// A node checks each file, and converts the files that use the schema V2. The results of queries are
// generated. Our code converts old panels for both sides of the comparison, because Grafana's conversions are
// in no package.

import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as nextTurn } from 'node:timers/promises';
import { isDeepStrictEqual } from 'node:util';
import { Cluster, QUIET } from '../tests/cluster.mjs';
import { loaderOf } from '../tests/load.mjs';
import { printed } from './comparison.mjs';
import { hasTransformation } from './grafana.mjs';
import { responseOf } from './plausible.mjs';
import { check, migrate } from './quorate.mjs';
import { Random } from './random.mjs';
import { dataFramesOf } from './source.mjs';
import { hasTexts, ourTexts, theirTexts } from './texts.mjs';

const load = loaderOf('dashboard');
const { displayed } = await load('interpolate');
const { modelOf } = await load('model');
const { queriesOf } = await load('queries');
const { sourcesOf } = await load('sources');
const { definitionsOf, resolve } = await load('variables');

const [folder] = process.argv.slice(2);
if (!folder) throw new Error('usage: node oracle/measure.mjs FOLDER');

const BAR = 0.98;
/** The width of every panel. It is small, so that queries have few steps. */
const WIDTH = 12;
const SPAN = { fromMs: Date.UTC(2026, 0, 5), toMs: Date.UTC(2026, 0, 5, 6) };
const [EQUAL, DIFFERENT, REFUSED] = [
  'have the texts of Grafana',
  'differ without a warning',
  'are not shown',
];

/** Stores a file, and returns it with its report and its Classic form. */
async function stored(cluster, body) {
  const send = async (path, request) => {
    const { data, error } = await (await fetch(`${cluster.url()}/api/v1/dashboards${path}`, request)).json();
    if (error) throw new Error(error);
    return data;
  };
  const { uid } = await send('', { method: 'POST', headers: { 'Content-Type': 'application/json' }, body });
  return send(`/${encodeURIComponent(uid)}`);
}

function reasonNotToCompare(panel, queries) {
  if (!hasTexts(panel) || queries.length === 0) return 'have no figures, cells or legend';
  if (queries.some(({ search }) => search)) return 'have a log query';
  if (panel.options?.transform) return 'are old tables';
  const isUnknown = ({ id, disabled }) => !disabled && !hasTransformation(id);
  return panel.transformations?.some(isUnknown) ? 'have a transformation that is in no package' : undefined;
}

/**
 * Compares a panel that the node reports as shown with Grafana's version. Returns the verdict and its
 * details.
 */
async function verdictOf(json, { scope, sources, schemaVersion }, random) {
  const panel = migrate(json);
  const interpolate = (text) => displayed(text, scope, 'glob');
  let queries, answers, ours;
  try {
    check(panel);
    queries = /^(text|alertlist|dashlist)$/.test(panel.type)
      ? []
      : queriesOf(panel, scope, SPAN, 'UTC', WIDTH, sources);
    answers = queries
      .filter(({ search }) => !search)
      .map((query) => ({ query, response: responseOf(query, panel, random) }));
    ours = hasTexts(panel) ? ourTexts(panel, answers, interpolate, schemaVersion) : [];
  } catch (error) {
    return [REFUSED, `the page says: ${error.message}`];
  }
  const reason = reasonNotToCompare(panel, queries);
  if (reason) return [`are not compared: they ${reason}`];
  const theirs = await theirTexts(panel, dataFramesOf(answers), interpolate, schemaVersion);
  if (isDeepStrictEqual(ours, theirs))
    return [ours.length > 0 ? EQUAL : 'are empty on both sides with the made-up results'];
  const at = [...ours, undefined].findIndex((line, index) => !isDeepStrictEqual(line, theirs[index]));
  const lines = [ours, theirs].map((all) => `${printed(all[at])}, line ${at + 1} of ${all.length}`);
  return [DIFFERENT, `${panel.type}\n  Quorate: ${lines[0]}\n  Grafana: ${lines[1]}`];
}

const counts = new Map([EQUAL, DIFFERENT, REFUSED].map((verdict) => [verdict, 0]));

async function measure(cluster, file) {
  const { json, classic, report } = await stored(cluster, readFileSync(join(folder, file), 'utf8'));
  const { dashboard, sections } = modelOf(classic ?? json);
  const sources = sourcesOf(dashboard);
  const choices = { valuesOf: () => [], checked: new Set() };
  const { scope } = await resolve(definitionsOf(dashboard, sources), choices, SPAN, async () => ['1']);
  for (const warning of report.warnings) console.log(`${file}: warning: ${warning}`);
  for (const panel of sections.flatMap(({ panels }) => panels)) {
    const problem = report.problems.find(({ path }) => path === panel.path);
    const [verdict, details] = problem
      ? [REFUSED, `it needs ${problem.missing.join(', ')}`]
      : await verdictOf(
          panel.json,
          { scope, sources, schemaVersion: dashboard.schemaVersion },
          new Random(file + panel.path),
        );
    counts.set(verdict, (counts.get(verdict) ?? 0) + 1);
    if (details) console.log(`${file}: ${panel.path} ${JSON.stringify(panel.json.title)}: ${details}`);
    // The work of regular expressions is limited per turn of the event loop, so yield to reset the limit.
    await nextTurn();
  }
}

const files = readdirSync(folder).filter((name) => name.endsWith('.json'));
const failed = [];
const cluster = await Cluster.start(1, QUIET);
try {
  for (const file of files)
    await measure(cluster, file).catch((error) => failed.push(`${file}: ${error.stack}`));
} finally {
  await cluster.stop();
}
const panels = [...counts.values()].reduce((sum, count) => sum + count);
const shown = panels - counts.get(REFUSED);
console.log(
  `\n${shown} of ${panels} panels in ${files.length} files are shown: ${((100 * shown) / panels).toFixed(1)} %; the bar is ${100 * BAR} %`,
);
for (const [verdict, count] of counts) console.log(`${String(count).padStart(6)} ${verdict}`);
for (const failure of failed) console.log(`Not counted, or only in part: ${failure}`);
process.exitCode = shown >= BAR * panels && counts.get(DIFFERENT) === 0 && failed.length === 0 ? 0 : 1;
