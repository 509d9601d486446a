// What is entered in an editor is neither lost nor changed, and lands in the tenant that the page shows.

import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { afterEach, test } from 'node:test';
import { load as parse } from 'js-yaml';
import { assertAccessible } from './accessibility.mjs';
import { goToView, settled, typeOver } from './browser.mjs';
import { serve, until } from './cluster.mjs';
import { startSession } from './session.mjs';

const CONFIG = '/alertmanager/api/v1/alerts';
const { cluster, page, visit, errors } = await startSession(1);
let agrees = true;
page.on('dialog', (question) => (agrees ? question.accept() : question.dismiss()));
afterEach(() => assert.deepEqual(errors.splice(0), []));

const button = (name, within = page) => within.getByRole('button', { name, exact: true });
const field = (name) => page.getByRole('textbox', { name, exact: true });
const dialog = page.getByRole('dialog');

async function send(method, path, body, headers = {}) {
  const response = await fetch(cluster.url() + path, { method, headers, body: body && JSON.stringify(body) });
  const text = await response.text();
  assert.ok(response.ok, text);
  return text === '' ? undefined : parse(text);
}

async function apply() {
  await button('Apply', dialog).click();
  await dialog.waitFor({ state: 'detached' });
}

async function typeYaml(text) {
  await button('YAML').click();
  await typeOver(page.locator('.yaml-field .cm-content'), text);
}

const stat = (title, expr) => ({ id: 1, type: 'stat', title, targets: [{ refId: 'A', expr }] });
const store = (uid, more) => send('POST', '/api/v1/dashboards', { uid, title: uid, ...more });
const stored = async (uid) => JSON.parse((await send('GET', `/api/v1/dashboards/${uid}`)).data.json);

async function saveDashboard() {
  await button('Save').click();
  await button('Edit').waitFor();
}

async function describe(text) {
  await button('Settings').click();
  await field('Description').fill(text);
  await apply();
}

test('editing begins with the stored revision, and a conflict shows the difference and can be overwritten', async () => {
  await until('the rules group', () => store('shared', { panels: [stat('Before', '1')] }));
  await visit('dashboards?uid=shared');
  await store('shared', { panels: [stat('Colleague', '1')] });
  await button('Edit').click();
  await describe('mine');
  await saveDashboard();
  const both = await stored('shared');
  assert.deepEqual([both.description, both.panels[0].title], ['mine', 'Colleague']);

  await button('Edit').click();
  await describe('mine again');
  await store('shared', { ...both, description: 'theirs' });
  await button('Save').click();
  assert.match(await dialog.locator('del').innerText(), /"theirs"/);
  assert.match(await dialog.locator('ins').innerText(), /"mine again"/);
  assert.match(await dialog.innerText(), /saved at .* by anybody/);
  await assertAccessible(page, 'dashboard-conflict');
  await button('Replace it with my version').click();
  await button('Edit').waitFor();
  assert.equal((await stored('shared')).description, 'mine again');
});

test('a dashboard’s changes and its open form survive Back and a reload', async () => {
  await store('kept', { panels: [] });
  await visit('dashboards');
  await page.getByRole('link', { name: 'kept', exact: true }).click();
  await button('Edit').click();
  await describe('applied');
  await button('Add a panel').click();
  await field('Title').fill('Much work');
  await page.goBack();
  await page.goForward();
  assert.equal(await field('Title').inputValue(), 'Much work');
  await page.reload();
  assert.equal(await field('Title').inputValue(), 'Much work');
  await apply();
  await saveDashboard();
  const { description, panels } = await stored('kept');
  assert.deepEqual([description, panels[0].title], ['applied', 'Much work']);
  assert.deepEqual(
    await page.evaluate(() => Object.keys(sessionStorage).filter((key) => key.includes('drafts'))),
    [],
  );
});

test('the draft of a deleted dashboard can be saved, and Undo asks before it takes back several changes', async () => {
  await store('deleted', { panels: [] });
  await visit('dashboards?uid=deleted');
  await button('Edit').click();
  await describe('one');
  await describe('two');
  await send('DELETE', '/api/v1/dashboards/deleted');
  await page.reload();
  agrees = false;
  await button('Undo').click();
  agrees = true;
  await button('Save').click();
  await button('Save my version again').click();
  await button('Edit').waitFor();
  assert.equal((await stored('deleted')).description, 'two');
});

test('a variable’s new name and new default take effect', async () => {
  const box = { name: 'size', type: 'textbox', query: '109', current: { text: '109', value: '109' } };
  await store('sized', { panels: [stat('Of $size', 'vector($size)')], templating: { list: [box] } });
  await visit('dashboards?uid=sized');
  await button('Edit').click();
  await button('Settings').click();
  await button('Variables').click();
  await field('Name').fill('amount');
  await field('Default value').fill('77');
  await apply();
  await saveDashboard();
  await visit('dashboards?uid=sized');
  await page.getByText('Of 77').waitFor();
  const { panels, templating } = await stored('sized');
  assert.equal(panels[0].targets[0].expr, 'vector($amount)');
  assert.deepEqual(templating.list, [{ name: 'amount', type: 'textbox', query: '77' }]);
});

test('the rule form keeps a threshold and the lines of a text', async () => {
  const annotations = { summary: 'Disk is full\nCall the DBA' };
  await send('POST', '/config/v1/rules/ui:rules', {
    name: 'g',
    rules: [{ alert: 'A', expr: 'a / b > 0.05', annotations }],
  });
  await visit('rules?action=edit&namespace=ui:rules&group=g');
  await field('Query').click();
  await typeOver(page.locator('.cm-content'), 'a / b and b > 0');
  await page.getByText('a series has to pass the threshold as well').waitFor();
  await field('Summary').press('Control+End');
  await page.keyboard.type('!');
  await button('Save').click();
  await page.getByRole('link', { name: 'New rule' }).waitFor();
  const [rule] = (await send('GET', '/config/v1/rules/ui:rules/g')).rules;
  assert.deepEqual(
    [rule.expr, rule.annotations.summary],
    ['(a / b and b > 0) > 0.05', `${annotations.summary}!`],
  );
});

test('Enter runs a query that is complete, whatever the list of completions offers', async () => {
  cluster.write(`node_load1 1 ${Date.now() - 60e3}\nnode_load15 2 ${Date.now() - 60e3}\n`);
  for (const query of ['node_load1', 'sum(node_load1)']) {
    await visit('explore');
    await page.getByRole('textbox').first().click();
    await page.locator('.cm-content').pressSequentially(query);
    await page.locator('.cm-tooltip-autocomplete:not(.cm-tooltip-autocomplete-disabled)').waitFor();
    await page.keyboard.press('Enter');
    await page.waitForURL((url) => url.searchParams.get('q') === query);
  }
});

test('Enter completes the value of a label that begins with digits', async () => {
  cluster.write(`responses{code="503"} 1 ${Date.now() - 60e3}\n`);
  await visit('explore');
  await page.getByRole('textbox').first().click();
  await page.locator('.cm-content').pressSequentially('responses{code="5');
  await page.getByRole('option', { name: '503' }).waitFor();
  // CodeMirror's list ignores keys for its first 75 ms.
  await page.waitForFunction((shownMs) => Date.now() > shownMs + 100, Date.now());
  await page.keyboard.press('Enter');
  assert.equal(await page.locator('.cm-content').innerText(), 'responses{code="503"}');
});

/** The paths to which notifications were sent. */
const paths = [];

test('a renamed receiver keeps its secret, and a typed secret stays out of the browser’s storage', async () => {
  const hook = `http://127.0.0.1:${await serve((request, response) => paths.push(request.url) && response.end())}`;
  const receiver = (name, path) => `- {name: ${name}, webhook_configs: [{url: '${hook}/${path}'}]}\n`;
  const receivers = receiver('pager', 'retired') + receiver('pager-new', 'current');
  await send('POST', CONFIG, {
    alertmanager_config: `# managed-by: web-ui\nroute: {receiver: pager-new}\nreceivers:\n${receivers}`,
  });
  await visit('notifications');
  await button('Delete the receiver pager').click();
  await page.getByText('Not saved yet.').waitFor();
  await button('Edit the receiver pager-new').click();
  await field('Name').fill('pager');
  await apply();
  await button('Save').click();
  await page.getByText('Saved.', { exact: true }).waitFor();
  await send('POST', '/api/v1/alert_receivers/pager/test');
  assert.deepEqual(paths, ['/current']);

  await button('Edit the receiver pager').click();
  await field('Name').fill('phone');
  await field('URL').fill(`${hook}/typed-secret`);
  await apply();
  const storage = () => page.evaluate(() => JSON.stringify([{ ...sessionStorage }, { ...localStorage }]));
  await until('the kept draft', async () => (await storage()).includes('phone'));
  assert.doesNotMatch(await storage(), /typed-secret/);
  await page.reload();
  await button('Edit the receiver phone').waitFor();
  await page.getByText('which the draft has not kept').waitFor();
  await button('Discard').click();

  await typeYaml('receivers: [{name: pager, pagerduty_configs: [{routingkey: typed-secret}]}]');
  await page.getByRole('list', { name: 'Errors' }).getByText('routingkey').waitFor();
  assert.doesNotMatch(await storage(), /typed-secret/);
  await page.reload();
  await page.getByText('Your last changes before the page was loaded again are missing').waitFor();
  await button('Discard').click();
});

test('what was entered in a dialog of notifications survives Back and a reload, unless it was cancelled', async () => {
  const rename = async (from, to) => {
    await button(`Edit the receiver ${from}`).click();
    await field('Name').fill(to);
  };
  await visit('alerts');
  await goToView(page, 'Notifications');
  await rename('pager', 'cancelled');
  await button('Cancel', dialog).click();
  await dialog.waitFor({ state: 'detached' });
  assert.equal(await button('Save').count(), 0);

  await rename('pager', 'first');
  await page.goBack();
  await page.goForward();
  await rename('first', 'second');
  await page.waitForFunction(() => JSON.stringify({ ...sessionStorage }).includes('second'));
  await page.reload();
  await button('Save').click();
  await page.getByText('Saved.', { exact: true }).waitFor();
  assert.match((await send('GET', CONFIG)).alertmanager_config, /name: "?second/);
});

test('an exported rule file has its texts as blocks, and the editor takes it back', async () => {
  await visit('rules?namespace=ui:rules&search=g');
  const [download] = await Promise.all([page.waitForEvent('download'), button('Export').click()]);
  const file = readFileSync(await download.path(), 'utf8');
  assert.match(file, /summary: \|-\n +Disk is full\n +Call the DBA!/);
  await visit('rules?action=new');
  await typeYaml(file.replace(/name: "?g"?/, 'name: again'));
  await button('Save').click();
  await page.getByRole('link', { name: 'New rule' }).waitFor();
  const rulesOf = async (name) => (await send('GET', `/config/v1/rules/ui:rules/${name}`)).rules;
  assert.deepEqual(await rulesOf('again'), await rulesOf('g'));
});

test('a calculation with a field that doesn’t exist says so', async () => {
  const binary = { left: 'stokc', operator: '*', right: '2' };
  const transformations = [{ id: 'calculateField', options: { mode: 'binary', binary } }];
  await store('calculated', { panels: [{ ...stat('Double', 'vector(1)'), transformations }] });
  await visit('dashboards?uid=calculated');
  await button('Edit').click();
  await page.getByRole('button', { name: /^Menu of/ }).click();
  await button('Edit', page.locator('.dash-menu')).click();
  await page.getByRole('button', { name: /^Transformations/ }).click();
  await dialog.getByText('There is no field “stokc”').waitFor();
  await button('Cancel', dialog).click();
});

let admin;

// From its first token on, the cluster needs a login.
test('somebody who reads all tenants and edits one changes only that, and only where it is shown', async () => {
  admin = cluster.token('admin', 'admin@*');
  const token = cluster.token('eve', ['read@*', 'rules@b'], admin);
  const ofTenant = (tenant) => ({ authorization: `Bearer ${admin}`, 'X-Scope-OrgID': tenant });
  for (const tenant of ['default', 'b'])
    await send(
      'POST',
      '/api/v1/dashboards',
      { uid: 'main', title: `Of ${tenant}`, panels: [] },
      ofTenant(tenant),
    );
  await page.evaluate((login) => sessionStorage.setItem('quorate-authorization', login), `Bearer ${token}`);
  const listed = page.waitForRequest(/api\/v1\/dashboards\?/);
  await visit('dashboards');
  assert.equal((await listed).headers()['x-scope-orgid'], 'default');
  await page.getByRole('link', { name: 'Of default' }).waitFor();
  assert.equal(await page.getByRole('button', { name: /^(Delete|New dashboard|Import)/ }).count(), 0);
  await visit('alerts');
  assert.equal(await button('New silence').count(), 0);

  const writer = { authorization: `Bearer ${cluster.token('job', ['read@*', 'write@b'], admin)}` };
  await send('PUT', '/metrics/job/nightly', undefined, writer);
  const deletion = await fetch(`${cluster.url()}/metrics/job/nightly`, { method: 'DELETE', headers: writer });
  assert.match(await deletion.text(), /has to name its tenant/);

  await visit('dashboards?tenant=b');
  await button('Delete Of b').click();
  await button('Delete', dialog).click();
  await dialog.waitFor({ state: 'detached' });
  await settled(page);
  const titles = async (tenant) =>
    (await send('GET', '/api/v1/dashboards', undefined, ofTenant(tenant))).data.map(({ title }) => title);
  assert.deepEqual(await titles('b'), []);
  assert.ok((await titles('default')).includes('Of default'));
});

test('a conflict names who has saved, and the audit log who has changed another’s annotation', async () => {
  const [ann, bob] = ['änn', 'bob'].map((name) => ({
    authorization: `Bearer ${cluster.token(name, 'admin@default', admin)}`,
  }));
  const eve = cluster.token('editor', 'admin@default', admin);
  await page.evaluate((login) => sessionStorage.setItem('quorate-authorization', login), `Bearer ${eve}`);
  await visit('rules?action=edit&namespace=ui:rules&group=g');
  await field('Summary').fill('Mine');
  await send('POST', '/config/v1/rules/ui:rules', { name: 'g', rules: [{ alert: 'A', expr: 'a > 1' }] }, ann);
  await button('Save').click();
  await page.getByText(/was saved at .* by token änn/).waitFor();
  await button('Discard my version').click();

  await visit('notifications');
  await button('Edit the receiver second').click();
  await field('Name').fill('third');
  await apply();
  const read = await fetch(`${cluster.url()}${CONFIG}?masks=named`, { headers: bob });
  const renamed = parse(await read.text()).alertmanager_config.replaceAll('second', 'theirs');
  const atRevision = { ...bob, 'if-match': read.headers.get('etag') };
  await send('POST', CONFIG, { alertmanager_config: renamed }, atRevision);
  await button('Save').click();
  await page.getByText(/was saved at .* by token bob/).waitFor();
  await assertAccessible(page, 'named-conflict');
  await button('Replace it with my version').click();
  await page.getByText('Saved.', { exact: true }).waitFor();
  await send('POST', '/api/v1/alert_receivers/third/test', undefined, bob);
  assert.deepEqual(paths, ['/current', '/current']);

  const { id } = await send('POST', '/api/annotations', { text: 'deploy' }, ann);
  for (const editor of [ann, bob]) await send('PATCH', `/api/annotations/${id}`, { text: 'done' }, editor);
  const records = cluster.run(['audit'], '', { QUORATE_TOKEN: admin }).match(/^.*change annotation.*$/gm);
  assert.equal(records.length, 1);
  assert.match(records[0], /token bob.*by token änn/);
});
