// The editors of rules and of the notification configuration, against a real node. Later tests build on earlier ones.

import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { json } from 'node:stream/consumers';
import { afterEach, test } from 'node:test';
import { load as parse } from 'js-yaml';
import { assertAccessible } from './accessibility.mjs';
import { goToView, settled, typeOver } from './browser.mjs';
import { serve, until } from './cluster.mjs';
import { startSession } from './session.mjs';

const HOSTILE = '<img src=x onerror=alert(1)>';
const CONFIG = '/alertmanager/api/v1/alerts';
const GROUP = '/config/v1/rules/ui:rules/QueueIsLong';

const { cluster, page, visit, errors } = await startSession(1);

const received = [];
const port = await serve(async (request, response) => {
  received.push({ path: request.url, ...(await json(request)) });
  response.end();
});
const HOOK = `http://127.0.0.1:${port}`;

/** The messages of the browser's confirmation dialogs, and whether the test accepts them. */
const asked = [];
let agrees = true;
page.on('dialog', (dialog) => {
  asked.push(dialog.message() || dialog.type());
  return agrees ? dialog.accept() : dialog.dismiss();
});

afterEach(() => assert.deepEqual(errors.splice(0), []));

const button = (name, within = page) => within.getByRole('button', { name, exact: true });
const link = (name) => page.getByRole('link', { name, exact: true });
const field = (name, within = page) => within.getByLabel(name, { exact: true });
const select = (name, within = page) => within.getByRole('combobox', { name, exact: true });
const dialog = page.getByRole('dialog');
const preview = page.getByRole('region', { name: 'Preview' });
const editor = page.getByRole('textbox', { name: /as YAML/ });
const editorText = async () => (await editor.locator('.cm-line').allTextContents()).join('\n');

const stored = async (path) => parse(await (await fetch(cluster.url() + path)).text());
const storedConfig = async () => parse((await stored(CONFIG)).alertmanager_config);

/** Makes a change as another user would. */
async function post(path, body) {
  const url = cluster.url() + path;
  const headers = path === CONFIG ? { 'If-Match': (await fetch(url)).headers.get('ETag') } : {};
  const response = await fetch(url, { method: 'POST', headers, body: JSON.stringify(body) });
  assert.ok(response.ok, await response.text());
}

async function submit(action) {
  await button(action, dialog).click();
  await dialog.waitFor({ state: 'detached' });
}

async function saveConfig() {
  await button('Save').click();
  await page.getByText('Saved.', { exact: true }).waitFor();
}

async function saveRule(name = 'Save') {
  await button(name).click();
  await link('New rule').waitFor();
}

async function typeYaml(text) {
  await button('YAML').click();
  await typeOver(editor, text);
}

async function exported(name) {
  const [download] = await Promise.all([page.waitForEvent('download'), button(name).click()]);
  const path = join(cluster.dir, download.suggestedFilename());
  await download.saveAs(path);
  return path;
}

/** The numbers of the lines that the editor underlines as errors. */
async function markedLines() {
  await editor.locator('.cm-lintRange-error').first().waitFor();
  return editor
    .locator('.cm-line')
    .evaluateAll((lines) =>
      lines.flatMap((line, at) => (line.querySelector('.cm-lintRange-error') ? [at + 1] : [])),
    );
}

test('a new user gets a rule, a receiver and a notification, with only the browser', async (t) => {
  // The queue was long for half an hour, and has been again for ten minutes.
  const nowMs = Date.now();
  const sample = (ago) =>
    `queue_length{shop="${HOSTILE}"} ${ago < 10 || (ago >= 30 && ago < 55) ? 80 : 5} ${nowMs - ago * 60e3}\n`;
  cluster.write(Array.from({ length: 58 }, (_, at) => sample(57 - at)).join(''));
  const begun = performance.now();
  await visit('explore?q=queue_length');
  await link('Alert on this').click();
  assert.equal(await field('Name').inputValue(), 'QueueLength');
  await field('Name').fill('QueueIsLong');
  await field('Threshold').fill('50');
  await field('Summary').fill('{{ $value }} are waiting');
  await button('Add a label').click();
  await field('Label').fill('paid');
  await field('Value').fill('yes');
  await preview.getByText('2 alerts would have fired').waitFor();
  assert.match(await preview.innerText(), /Nobody would be notified[\s\S]*for 24m[\s\S]*still firing/);
  assert.equal(await preview.locator('.lane .firing').count(), 2);

  await link('Add a receiver').click();
  await field('Name', dialog).fill('ops');
  await field('URL', dialog).fill(`${HOOK}/ops`);
  await submit('Add');
  // Shorten `group_wait` here, and the interval below, so that the test doesn't wait for their defaults.
  await button('Edit the root route').click();
  assert.equal(await field('Group wait').inputValue(), '10s');
  await field('Group wait').fill('1s');
  await submit('Apply');
  await button('Send a test to ops').click();
  await page.getByText('Save first').waitFor();
  await saveConfig();
  await button('Send a test to ops').click();
  await page.getByText('the test was delivered').waitFor();
  assert.equal(received.length, 1);

  await link('Back to the rule').click();
  await preview.getByRole('row', { name: /ops webhook/ }).waitFor();
  assert.ok((await preview.innerText()).includes(HOSTILE));
  assert.deepEqual(asked, []);
  const paused = performance.now();
  await assertAccessible(page, 'rule-editor');
  const checkMs = performance.now() - paused;
  await field('For at least').fill('');
  await field('Evaluate every').fill('2s');
  await saveRule();
  const { alerts } = await until('the notification', () =>
    received.find(({ groupLabels }) => groupLabels.alertname === 'QueueIsLong'),
  );
  const seconds = (performance.now() - begun - checkMs) / 1e3;
  t.diagnostic(`notified after ${seconds.toFixed(0)} s`);
  assert.ok(seconds < 300);
  assert.deepEqual(alerts[0].labels, {
    alertname: 'QueueIsLong',
    paid: 'yes',
    severity: 'warning',
    shop: HOSTILE,
  });
  assert.equal(alerts[0].annotations.summary, '80 are waiting');
});

test('errors of a rule are at their line, and a change aborts the preview', async () => {
  await visit('rules');
  await link('New rule').click();
  await preview.getByText('Enter a query').waitFor();
  await field('Query').focus();
  await page.locator('.expression .cm-focused').waitFor();
  await page.keyboard.type('up == 0');
  await page.getByText('The query has its own comparison').waitFor();
  await button('YAML').click();
  await editor.waitFor();
  assert.match(await editorText(), /^ {4}expr: up == 0$/m);
  await typeYaml(
    'name: typed\nrules:\n  - alert: A\n    expr: sum(up\n  - alert: B\n    expr: up\n    for: soon\n',
  );
  assert.deepEqual(await markedLines(), [4, 7]);
  await button('Line 7').click();
  await page.keyboard.press('Shift+End');
  await page.keyboard.press('Delete');
  await page.keyboard.insertText('5m');
  await button('Line 7').waitFor({ state: 'detached' });
  await button('Save').click();
  await page.getByText('Nothing was saved, because line 4 has an error').waitFor();
  await assertAccessible(page, 'rule-errors');

  // The request is held back, so that it is still open when the text changes.
  await page.route(/rule_preview/, () => {}, { times: 1 });
  const [open] = await Promise.all([
    page.waitForRequest(/rule_preview/),
    typeYaml('name: typed\nrules: [{alert: A, expr: queue_length > 1000}]\n'),
  ]);
  await page.keyboard.type('#');
  await until('the abort', () => open.failure()?.errorText === 'net::ERR_ABORTED');
  await preview.getByText('No alert would have fired').waitFor();

  agrees = false;
  await link('Cancel').click();
  assert.match(await editorText(), /queue_length > 1000/);
  agrees = true;
  await page.reload();
  assert.deepEqual(asked.splice(0), ['The rule has unsaved changes. Discard them?', 'beforeunload']);
  assert.equal(await field('Threshold').inputValue(), '1000');
  await link('Cancel').click();
  assert.equal(asked.splice(0).length, 1);
});

test('two editors of a rule group don’t overwrite each other', async () => {
  await visit('rules');
  await link('Edit').click();
  await field('Threshold').fill('60');
  const theirs = {
    name: 'QueueIsLong',
    rules: [{ alert: HOSTILE, expr: 'queue_length > 70', keep_firing_for: '1m' }],
  };
  await post('/config/v1/rules/ui:rules', theirs);
  await button('Save').click();
  assert.match(await field('Difference').innerText(), /<img src=x[\s\S]*queue_length > 70/);
  assert.equal(await field('Threshold').inputValue(), '60');
  assert.equal((await stored(GROUP)).rules[0].expr, 'queue_length > 70');
  await saveRule('Replace it with my version');
  assert.equal((await stored(GROUP)).rules[0].expr, 'queue_length > 60');

  // A new group doesn't replace one of the same name either.
  await post('/config/v1/rules/ui:rules', theirs);
  await visit('explore?q=queue_length < 0');
  await link('Alert on this').click();
  assert.equal(await select('Alert if a series').inputValue(), '<');
  await field('Group').fill('QueueIsLong');
  await button('Save').click();
  await button('Add my rules to it').click();
  await saveRule();
  assert.deepEqual(
    (await stored(GROUP)).rules.map(({ expr, keep_firing_for }) => [expr, keep_firing_for]),
    [
      ['queue_length > 70', '1m'],
      ['queue_length < 0', undefined],
    ],
  );
});

test('a group from a file is read-only, can be copied and exported, and pruning spares the copy', async () => {
  const rules = '[{alert: Down, expr: up == 0, labels: {paged: "yes"}}, {record: "all:up", expr: sum(up)}]';
  cluster.apply('rules', 'file.yml', `groups: [{name: a/b, rules: ${rules}}]`);
  await visit('rules?namespace=file.yml');
  await page.getByText('From a file or the API, read-only').waitFor();
  assert.deepEqual(await page.locator('.group-actions > *').allInnerTexts(), ['Copy', 'Export']);
  const file = await exported('Export');
  assert.match(execFileSync('promtool', ['check', 'rules', file], { encoding: 'utf8' }), /2 rules found/);
  await link('Copy').click();
  await saveRule();
  assert.deepEqual(
    await stored('/config/v1/rules/ui:rules/a%2Fb'),
    parse(readFileSync(file, 'utf8')).groups[0],
  );
  await visit('rules?action=edit&namespace=file.yml&group=a/b');
  await page.getByText('change this group at its source').waitFor();

  cluster.run(['rules', 'apply', '--prune', file]);
  const namespaces = await stored('/config/v1/rules');
  assert.deepEqual([namespaces['file.yml'], namespaces['ui:rules'].length], [undefined, 2]);

  await visit('rules?namespace=ui:rules&search=a/b');
  await button('Delete').click();
  await submit('Delete');
  await page.getByText('No rules match these filters.').waitFor();
  await visit('rules?namespace=ui:rules');
  execFileSync('promtool', ['check', 'rules', await exported('Export')]);
});

test('a metric query of the Logs view becomes a rule in LogQL', async () => {
  const query = 'sum(count_over_time({app="shop"} |= "error" [5m]))';
  await visit(`logs?query=${encodeURIComponent(query)}`);
  await link('Alert on this').click();
  await field('Evaluate every').fill('1h');
  await preview.getByText('No alert would have fired').waitFor();
  await saveRule();
  assert.match(
    (await stored('/loki/api/v1/rules/ui:rules/NewAlert')).rules[0].expr,
    /^sum\(count_over_time.* > 0$/,
  );
});

test('forms write receivers, routes and schedules, and keep secrets, other keys and templates', async () => {
  const config = await storedConfig();
  config.receivers[0].webhook_configs[0].max_alerts = 7;
  const template_files = { 'own.tmpl': '{{ define "own" }}yes: no{{ end }}\n' };
  await post(CONFIG, {
    alertmanager_config: `# managed-by: web-ui\n${JSON.stringify(config)}`,
    template_files,
  });
  await visit('notifications');
  await button('Edit the receiver ops').click();
  await field('Name', dialog).fill('team');
  await field('Also notify when resolved').uncheck();
  await submit('Apply');

  // No route to this receiver ever matches, so nothing is sent to these services.
  await button('Add a receiver').click();
  await field('Name', dialog).fill(HOSTILE);
  await button('Add', dialog).click();
  await dialog.getByText(/missing url/).waitFor();
  const forms = [
    ['Email', { To: 'a@example.org', From: 'b@example.org', 'SMTP server': `127.0.0.1:${port}` }],
    ['Slack', { 'Webhook URL': `${HOOK}/slack`, Channel: '#alerts' }],
    ['PagerDuty', { 'Integration key (Events API v2)': '0123456789' }],
    ['Telegram', { 'Bot token': '1:a', 'Chat ID': '-1001234567890' }],
    ['Microsoft Teams', { 'Workflow URL': `${HOOK}/teams` }],
  ];
  for (const [at, [type, values]] of forms.entries()) {
    if (at > 0) await button('Add an integration').press('Enter');
    const item = field(`integration ${at + 1}`);
    await select('Type', item).selectOption(type);
    for (const [label, value] of Object.entries(values)) await field(label, item).fill(value);
  }
  await assertAccessible(page, 'receiver-form');
  await submit('Add');

  await button('Add a person').click();
  await field('Name', dialog).fill('ann');
  await select('Receiver').selectOption('team');
  await submit('Add');
  await button('Add a schedule').click();
  await field('Name', dialog).fill('duty');
  await select('If nobody is on call').selectOption('team');
  await submit('Add');
  for (const [matcher, receiver] of [
    ['never="1"', HOSTILE],
    ['never="2"', 'duty'],
  ]) {
    await button('Add a route below the root route').click();
    await field('Matcher').fill(matcher);
    await select('Receiver').selectOption(receiver);
    await field('Acknowledgement timeout').fill('4h');
    await field('Continue with the following routes').check();
    await button('Add an escalation').click();
    await select('Also notify').selectOption('team');
    await submit('Add');
  }
  await button('Move route 2 up').press('Enter');
  await page.locator('.config-row', { hasText: 'never="2"', has: button('Edit route 1') }).waitFor();
  await button('Delete the receiver duty').press('Enter');
  await page.getByText(/would make the configuration invalid.*duty/).waitFor();
  await saveConfig();
  await assertAccessible(page, 'notifications');

  const { route, receivers, people } = await storedConfig();
  assert.deepEqual((await stored(CONFIG)).template_files, template_files);
  assert.deepEqual(receivers[0].webhook_configs, [
    { url: 'https://<secret>', max_alerts: 7, send_resolved: false },
  ]);
  assert.equal(Object.keys(receivers[1]).length, 1 + forms.length);
  assert.deepEqual(
    [route.receiver, people, receivers[2].on_call.layers[0].people],
    ['team', [{ name: 'ann', receiver: 'team' }], ['ann']],
  );
  assert.deepEqual(route.routes[0], {
    matchers: ['never="2"'],
    receiver: 'duty',
    acknowledgement_timeout: '4h',
    continue: true,
    escalations: [{ after: '15m', receiver: 'team' }],
  });
  await button('Send a test to team').click();
  await page.getByText('the test was delivered').waitFor();
  assert.ok(received.some(({ path, receiver }) => path === '/ops' && receiver === 'team'));
});

test('the exports pass amtool and Quorate’s own check', async () => {
  // Remove this integration, because Debian's amtool is too old to know `msteamsv2_configs`.
  await button(`Edit the receiver ${HOSTILE}`).click();
  await button('Remove integration 5').press('Enter');
  await submit('Apply');
  await saveConfig();
  const checked = execFileSync('amtool', ['check-config', await exported('Export for Alertmanager')]);
  assert.match(String(checked), /SUCCESS[\s\S]*3 receivers/);
  const own = await exported('Export');
  assert.match(readFileSync(own, 'utf8'), /^# managed-by: web-ui\n[\s\S]*on_call/);
  cluster.run(['alerts', 'config', 'check', own]);
});

test('errors of the configuration are at their line, and two editors don’t overwrite each other', async () => {
  const configOf = (name) => `route:\n  receiver: ${name}\nreceivers:\n  - name: ${name}\n`;
  await visit('notifications');
  await typeYaml(`${configOf('mine')}    webhook_configs:\n      - url: nowhere`);
  assert.deepEqual(await markedLines(), [6]);
  await typeYaml(configOf('mine'));
  await post(CONFIG, { alertmanager_config: `# managed-by: web-ui\n${configOf('theirs')}` });
  await button('Save').click();
  assert.match(await field('Difference').locator('del').first().innerText(), /receiver: "?theirs/);
  assert.equal(await editorText(), configOf('mine'));
  assert.equal((await storedConfig()).route.receiver, 'theirs');
  await assertAccessible(page, 'notifications-conflict');

  // A file that is applied meanwhile takes the configuration over.
  const file = join(cluster.dir, 'file-config.yml');
  writeFileSync(file, configOf('file'));
  cluster.run(['alerts', 'config', 'apply', '--replace', file]);
  await button('Replace it with my version').click();
  await page.getByText('Somebody has applied a file').waitFor();
  assert.equal(await button('Replace it with my version').count(), 0);
  await button('Discard my version').click();
  await page.getByText('so it is read-only here').waitFor();
  await editor.press('x');
  assert.match(await editorText(), /^route:\s+receiver: "?file/);
  await button('Lists').click();
  assert.deepEqual(await page.locator('.config-list button').allInnerTexts(), ['Send a test']);
});

test('a login without the role rules can look and export, but is offered no change', async () => {
  const reader = cluster.token('reader', 'read@*', cluster.token('admin', 'admin@*'));
  await page.evaluate((token) => sessionStorage.setItem('quorate-authorization', `Bearer ${token}`), reader);
  await visit('explore?q=queue_length');
  await button('Download CSV').waitFor();
  assert.equal(await link('Alert on this').count(), 0);
  await goToView(page, 'Rules');
  await button('Export').first().waitFor();
  assert.deepEqual(new Set(await page.locator('.group-actions > *').allInnerTexts()), new Set(['Export']));
  assert.equal(await link('New rule').count(), 0);
  await goToView(page, 'Notifications');
  await page.getByText('notifies nobody').waitFor();
  await settled(page);
  assert.equal(await page.locator('.config-list button').count(), 0);
});
