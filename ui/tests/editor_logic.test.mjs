// The modules of the editors of rules and notifications that need neither a browser nor a node.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { load as parse } from 'js-yaml';
import { parse as parseAs } from 'yaml';
import { loaderOf } from './load.mjs';

const load = loaderOf('views');
const { groupNameOf, isOn, readYaml, writeYaml } = await load('editors/yaml');
const { alertNameOf, conditionOf, expressionOf, hasComparison, suggestedFor } = await load('rules/condition');
const edit = await load('notifications/edit');

const WRITTEN = `# About the file

name: a # the name
flags: [yes, "no", 09:00, 1.10, 007]
long: -1001234567890123456789
empty:
nothing: ~
__proto__: kept
text: |
  two
  lines
rules:
  # The first
  - alert: A
    unknown: {x: on}
  - alert: 'B'
# The end
`;

test('a form changes one value, and everything else stays as it was written', () => {
  const json = readYaml(WRITTEN);
  const lines = (text) => text.split('\n').filter(Boolean);
  assert.deepEqual(lines(writeYaml(json)), lines(WRITTEN));
  assert.deepEqual(lines(writeYaml({ ...json, name: 'b' })), lines(WRITTEN.replace('name: a', 'name: b')));
  const [first, second] = json.rules;
  assert.match(
    writeYaml({ ...json, rules: [second, { ...first, for: '5m' }] }),
    /- alert: 'B'\n {2}- alert: A\n {4}unknown: \{x: on\}\n {4}for: 5m\n/,
  );
  assert.deepEqual(
    [json.long, isOn(json.flags[0]), isOn(json.flags[1])],
    ['-1001234567890123456789', true, false],
  );
});

test('what is typed into a form stays a text in YAML 1.1 and 1.2', () => {
  const texts = [
    ...['yes', 'No', 'y', 'null', '~', '', '09:00', '1e3', '0x1F', '1_000', '.inf', '2027-01-04', '<<', '5m'],
    ...[
      'a: b',
      '# c',
      '{{ $value }}',
      '*x',
      '&x',
      '- x',
      ' x ',
      'a\nb: c',
      '"',
      "'",
      '<secret>',
      '---',
      '\u0007',
    ],
  ];
  for (const text of texts) {
    const json = { [text]: text, list: [text] };
    const written = writeYaml(json);
    for (const version of ['1.1', '1.2']) assert.deepEqual(parseAs(written, { version }), json, written);
    assert.equal(readYaml(written)[text], text);
  }
});

test('forms refuse YAML that they would damage', () => {
  assert.match(readYaml('a: [b'), /syntax error/);
  assert.match(readYaml('a: 1\na: 2'), /syntax error/);
  assert.match(readYaml('a: 1\n---\nb: 2'), /syntax error/);
  assert.match(readYaml('- a'), /not a mapping/);
  assert.match(readYaml('name: &n g\nother: *n'), /aliases/);
  assert.equal(groupNameOf('name: &n 007\nother: *n'), '007');
  assert.deepEqual(readYaml(''), {});
});

test('a query gets a comparison only if it has none', () => {
  for (const [query, expression] of [
    ['up', 'up > 3'],
    ['up{a!="b", c=">"}', 'up{a!="b", c=">"} > 3'],
    ['count(up == 0)', 'count(up == 0) > 3'],
    ['sum by (a) (up == 0)', 'sum by (a) (up == 0) > 3'],
    ['a or b', '(a or b) > 3'],
    ['a # or b > 1', 'a # or b > 1\n> 3'],
    ['a >= bool 1', 'a >= bool 1 > 3'],
    ['rate({a="b"} | json | took > 1 [5m])', 'rate({a="b"} | json | took > 1 [5m]) > 3'],
    ['errors / (requests > 0)', 'errors / (requests > 0) > 3'],
    ['up == 0', 'up == 0 > 3'],
    ['a / b and b > 0', '(a / b and b > 0) > 3'],
  ]) {
    assert.equal(expressionOf({ query, operator: '>', threshold: '3' }), expression);
    assert.equal(expressionOf(conditionOf(expression)), expression);
  }
  assert.deepEqual(conditionOf('rate(a[5m])<=-1e3'), {
    query: 'rate(a[5m])',
    operator: '<=',
    threshold: '-1e3',
  });
  for (const whole of ['a and b > 1', 'a > 1 < 5', 'a # > 1', 'absent(a)', 'a > bool 1'])
    assert.deepEqual(conditionOf(whole), { query: whole, operator: '', threshold: '0' });
  assert.deepEqual(
    ['sum by (job) (rate(http_errors_total{a="b"}[5m]))', 'job:up:sum', 'vector(1)'].map(alertNameOf),
    ['HttpErrorsTotal', 'JobUpSum', 'NewAlert'],
  );
});

test('only a comparison that filters the result keeps a new rule from getting a threshold', () => {
  for (const query of ['up == 0', 'a > b', '((a > b))', '(a > 1) and (b < 2)', 'a and on (b) (c < 2)'])
    assert.equal(expressionOf(suggestedFor(query)), query);
  for (const query of ['a / (b > 0)', '(a > 1) * 2', 'count(up == 0)', 'a or b / ((c > 0))', 'a{b=">"}'])
    assert.ok(!hasComparison(query), query);
});

test('a changed text of several lines stays a block', () => {
  const rule = readYaml('expr: |-\n  a{b="c"}\n  > 50\n');
  const expr = expressionOf({ ...conditionOf(rule.expr), threshold: '60' });
  assert.equal(writeYaml({ ...rule, expr }), 'expr: |-\n  a{b="c"}\n  > 60\n');
});

const CONFIG = `route:
  receiver: a
  routes:
    - {receiver: b, escalations: [{after: 5m, receiver: a}]}
    - {match: {team: a}, routes: [{receiver: a}]}
people: [{name: ann, receiver: a}]
receivers:
  - name: a
    slack_configs: [{api_url: <secret>, title: x}]
    sns_configs: [{topic_arn: t}]
  - name: b
    on_call: {fallback: a, layers: [{people: [ann, a], start: 2027-01-04 09:00}]}
`;

test('a new name of a receiver or a person is used wherever the old one was', () => {
  const config = readYaml(CONFIG);
  assert.equal(
    writeYaml(edit.withReceiver(config, 0, { ...config.receivers[0], name: 'z' })),
    CONFIG.replace(/(receiver|fallback|name): a\b/g, '$1: z'),
  );
  assert.equal(
    writeYaml(edit.withPerson(config, 0, { ...config.people[0], name: 'eve' })),
    CONFIG.replaceAll('ann', 'eve'),
  );
});

test('integrations keep their secrets and other keys, and a chat is a number of any length', () => {
  const [receiver] = readYaml(CONFIG).receivers;
  const [slack, sns] = edit.integrationsOf(receiver);
  const telegram = { kind: 'telegram', json: { chat_id: '-1001234567890123456789' } };
  const written = writeYaml(edit.withIntegrations(receiver, [telegram, sns, slack]));
  assert.match(written, /<secret>, title: x.*\n.*topic_arn: t[\s\S]*chat_id: -1001234567890123456789\n/);
  assert.deepEqual(parse(writeYaml(edit.withIntegrations(receiver, []))), { name: 'a' });
});

test('a form shows the key that is used, and what an integration takes from global', async () => {
  const { settingsOf } = await load('notifications/integrations');
  const keyOf = (json) => settingsOf('pagerduty', json, {})[0].path;
  assert.deepEqual([keyOf({}), keyOf({ service_key: '<secret>' })], ['routing_key', 'service_key']);
  const email = settingsOf('email', {}, { smtp_require_tls: 'false', smtp_smarthost: 'mail:25' });
  const at = (key) => email.find(({ path }) => path === key);
  assert.deepEqual([at('require_tls').usual, at('smarthost').placeholder], [false, 'from global: mail:25']);
});

test('the first receiver gets all alerts, and routes are added, moved and removed at any depth', () => {
  assert.deepEqual(edit.withReceiver({}, 0, { name: 'ops' }).route, {
    receiver: 'ops',
    group_by: ['alertname'],
    group_wait: '10s',
  });
  let config = edit.withRoute(readYaml(CONFIG), [1, 1], () => ({ receiver: 'b' }));
  config = edit.withRoute(config, [1], (route) => edit.raised(route, 'routes', 1));
  config = edit.withRoute(config, [], (route) => edit.without(route, 'routes', 0));
  assert.deepEqual(parse(writeYaml(config)).route, {
    receiver: 'a',
    routes: [{ match: { team: 'a' }, routes: [{ receiver: 'b' }, { receiver: 'a' }] }],
  });
});
