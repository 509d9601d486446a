// Opening a file in a form, changing one thing and saving it leaves all else equal in meaning. QUORATE_TEST_FILES can name a
// further directory with rule files and dashboards.

import assert from 'node:assert/strict';
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { fileURLToPath } from 'node:url';
import { FAILSAFE_SCHEMA, load as parse } from 'js-yaml';
import { loaderOf } from './load.mjs';

const load = loaderOf('.');
const { readYaml, writeYaml } = await load('views/editors/yaml');
const { conditionOf, expressionOf } = await load('views/rules/condition');
const { modelOf, partsOf, sourceOf } = await load('dashboard/model');
const { migrate } = await load('dashboard/panels/migrate');
const { withConvertedChange, withPanelJson, withValue } = await load('dashboard/edit');
const { withFormerName, withRenamedUses } = await load('dashboard/rename');

const directories = [fileURLToPath(new URL('../../deploy', import.meta.url)), process.env.QUORATE_TEST_FILES];

const textsOf = (ending) =>
  directories.filter(Boolean).flatMap((directory) =>
    readdirSync(directory, { recursive: true })
      .filter((name) => ending.test(name))
      .map((name) => readFileSync(join(directory, name), 'utf8')),
  );

const meaningOf = (text) => parse(text, { schema: FAILSAFE_SCHEMA });
const groupsOf = (file) =>
  (file.groups ?? file.spec?.groups ?? []).filter((group) => Array.isArray(group?.rules));
const ruleFiles = textsOf(/\.ya?ml$/).filter((text) => groupsOf(readYaml(text)).length > 0);
const groups = ruleFiles.map(readYaml).flatMap(groupsOf);
/** The groups of the rule files, as another YAML library reads them. */
const references = ruleFiles.map(meaningOf).flatMap(groupsOf);
const dashboards = textsOf(/\.json$/).filter((text) => /"schemaVersion"/.test(text));
const withoutSpaces = (text) => text.replace(/\s+/g, '');

test('a field of a rule changes nothing else', (context) => {
  assert.ok(groups.length > 0);
  context.diagnostic(`${groups.flatMap(({ rules }) => rules).length} rules, ${dashboards.length} dashboards`);
  for (const [index, group] of groups.entries()) {
    for (const [at, rule] of group.rules.entries()) {
      for (const path of [['for'], ['labels', 'severity'], ['annotations', 'summary']]) {
        const rules = group.rules.with(at, withValue(rule, path, 'no: #1\n'));
        const expected = structuredClone(references[index]);
        expected.rules[at] = withValue(expected.rules[at], path, 'no: #1\n');
        assert.deepEqual(meaningOf(writeYaml({ ...group, rules })), expected);
      }
    }
  }
});

test('an expression is the same after it was split into a query and a threshold', () => {
  const expressions = groups.flatMap(({ rules }) => rules.map(({ expr }) => expr)).filter(Boolean);
  for (const expression of expressions)
    assert.equal(withoutSpaces(expressionOf(conditionOf(expression))), withoutSpaces(expression));
});

/** The settings of a file, and its panels in a fixed order. Saving may renumber panels, and close gaps between them. */
function contentOf(source) {
  const file = JSON.parse(source.replace(/^\ufeff/, ''));
  const { rows = [], panels = [], ...settings } = file.dashboard ?? file.spec ?? file;
  const all = [...(rows ?? []), ...panels].flatMap((one) => [one, ...(one.panels ?? [])]);
  const own = all.filter((one) => one.type && one.type !== 'row');
  return { settings, panels: own.map(({ id: _, gridPos: __, ...panel }) => JSON.stringify(panel)).sort() };
}

test('the title of a panel changes nothing else', () => {
  assert.ok(dashboards.length > 0);
  for (const source of dashboards) {
    const model = modelOf(source);
    const editable = partsOf(model.sections).filter(
      ({ json, library }) => json.type !== 'row' && json.title && !library,
    );
    for (const { id, json } of editable) {
      const { id: _, gridPos: __, ...opened } = json;
      const converted = migrate(opened);
      const edited = withConvertedChange(opened, converted, { ...converted, title: 'A title of this test' });
      const saved = sourceOf(withPanelJson(model, id, edited));
      const withOldTitle = saved.replace('"A title of this test"', () => JSON.stringify(json.title));
      assert.notEqual(withOldTitle, saved);
      if (json.gridPos && 'id' in json) assert.equal(withOldTitle, sourceOf(model));
      assert.deepEqual(contentOf(withOldTitle), contentOf(source));
    }
  }
});

function renamed(model, names) {
  const rename = (one) => withFormerName({ ...one, name: names[one.name] ?? one.name }, one);
  const list = model.dashboard.templating.list.map(rename);
  return withRenamedUses({ ...model, dashboard: withValue(model.dashboard, ['templating', 'list'], list) });
}

test('a new name of a variable changes its uses, and nothing else', () => {
  for (const model of dashboards.map(modelOf)) {
    for (const { name } of model.dashboard.templating?.list ?? []) {
      const after = sourceOf(renamed(model, { [name]: 'name_of_this_test' }));
      assert.doesNotMatch(after, new RegExp(`\\$\\{?${name}\\b`));
      assert.deepEqual(JSON.parse(after.replaceAll('name_of_this_test', name)), JSON.parse(sourceOf(model)));
    }
  }
});

test('two variables can swap their names, in every syntax', () => {
  const title = (a, b) => `$${a} $${b} \${${a}:csv} \${${a}.text} [[${b}]] $ab`;
  const file = {
    templating: { list: [{ name: 'a' }, { name: 'b' }] },
    panels: [{ title: title('a', 'b'), repeat: 'a' }],
  };
  const [{ json }] = partsOf(renamed(modelOf(JSON.stringify(file)), { a: 'b', b: 'a' }).sections);
  assert.deepEqual([json.title, json.repeat], [title('b', 'a'), 'b']);
});
