// Sign-in by OpenID Connect: a browser, a real provider, and three nodes behind a load balancer with a path prefix.

import assert from 'node:assert/strict';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, afterEach, test } from 'node:test';
import { assertAccessible } from './accessibility.mjs';
import { QUIET, until } from './cluster.mjs';
import { ask, openAtFront, signInLink, startFront } from './front.mjs';
import { CLIENT, newKey, TestProvider } from './provider.mjs';
import { startSession } from './session.mjs';

const ACCOUNTS = {
  'id-1': { preferred_username: 'root', groups: ['admins'] },
  'id-2': { preferred_username: 'ann', groups: ['database', 'choir'] },
  'id-3': { preferred_username: 'guest', groups: ['choir'] },
};
const [ROOT, ANN, GUEST] = Object.keys(ACCOUNTS);

const front = await startFront();
const provider = await TestProvider.start(`${front.url}/sign-in/callback`, ACCOUNTS);
const secrets = mkdtempSync(join(tmpdir(), 'quorate-secret-'));
writeFileSync(join(secrets, 'client'), CLIENT.client_secret);
// Users with passwords must not keep anybody from signing in.
const HASH = '$2b$04$abcdefghijklmnopqrstuu2r9OfJnfCsdneAXAGHnS4UpFFP8WIrW';
writeFileSync(join(secrets, 'web.yml'), `basic_auth_users: {old: '${HASH}'}`);
after(() => rmSync(secrets, { recursive: true }));

const { cluster, browser } = await startSession(3, {
  ...QUIET,
  QUORATE_ALERTING_EXTERNAL_URL: front.url,
  QUORATE_WEB_CONFIG_FILE: join(secrets, 'web.yml'),
  QUORATE_HTTP_WRITE_ORIGIN: 'https://shop.example',
  QUORATE_OIDC_ISSUER: provider.issuer,
  QUORATE_OIDC_CLIENT_ID: CLIENT.client_id,
  QUORATE_OIDC_CLIENT_SECRET_FILE: join(secrets, 'client'),
  QUORATE_OIDC_TRUSTED_AUDIENCES: 'project sibling',
  QUORATE_OIDC_GROUP_ROLES: 'admins=admin@*,database=read@team-a,database=rules@team-a',
});

/** A sign-in begins at the first of these nodes, has its callback at the second, and is used at the last. */
let nodes = [0, 1, 2];
const placeOf = (path) => (path.startsWith('/sign-in/callback') ? 1 : path.startsWith('/sign-in') ? 0 : -1);
front.nodeFor = (path) => cluster.url(nodes.at(placeOf(path)));

const [root, ann, other] = [
  await openAtFront(browser),
  await openAtFront(browser),
  await openAtFront(browser),
];

afterEach(() => {
  provider.faults = {};
  provider.isDown = false;
  assert.deepEqual(
    [root, ann, other].flatMap(({ errors }) => errors.splice(0)),
    [],
  );
});

const button = (within, name) => within.getByRole('button', { name, exact: true });
const cookie = async ({ context }, start) =>
  (await context.cookies()).find(({ name }) => name.startsWith(start));
const callerOf = ({ page }) => ask(page, 'api/v1/status/caller');
const openMenu = ({ page }) => page.locator('.account summary').click();

/**
 * Changes one character in the middle of a text. There, unlike at the end of Base64, every bit is
 * significant.
 */
function withOneChange(text) {
  const at = text.length >> 1;
  return `${text.slice(0, at)}${text[at] === 'a' ? 'b' : 'a'}${text.slice(at + 1)}`;
}

async function changeCookie(tab, start) {
  const { value, ...rest } = await cookie(tab, start);
  await tab.context.addCookies([{ ...rest, value: withOneChange(value) }]);
}

/** Answers the provider's form, and returns the node's response to the callback. */
async function answer({ page }, account) {
  const callback = page.waitForResponse(/\/sign-in\/callback\?/);
  await page.getByRole('textbox', { name: 'Account' }).fill(account);
  await button(page, 'Continue').click();
  const response = await callback;
  await page.waitForURL((url) => url.href.startsWith(front.url));
  return response;
}

/** Goes to the provider as a new browser would, without loading the web UI first. */
async function begin({ page, context }) {
  await context.clearCookies();
  const { data } = await (await fetch(`${front.url}/api/v1/status/sign_in`)).json();
  const form = await page.goto(`${data.url}?return=%2F-%2Fhealthy`);
  assert.ok(form.ok(), await form.text());
}

async function assertSignsIn(tab, account) {
  await begin(tab);
  await answer(tab, account);
  assert.equal(tab.page.url(), `${front.url}/-/healthy`, await tab.page.innerText('body'));
  assert.equal((await callerOf(tab)).data.name, `person ${ACCOUNTS[account].preferred_username}`);
}

async function assertRefused(response, reason) {
  assert.ok(response.status() >= 400, `the callback got ${response.status()}`);
  assert.match(await other.page.innerText('body'), reason);
  assert.equal(await cookie(other, 'quorate_session'), undefined);
}

test('the dialog offers the company account first, and the sign-in returns to the same view', async () => {
  const { page } = root;
  const view = `${front.url}/explore?q=1+%2B+1&q=%22%C3%A4%26%22&from=now-3h`;
  await page.goto(view);
  await signInLink(page).waitFor();
  assert.ok(await signInLink(page).evaluate((link) => link === document.activeElement));
  await assertAccessible(page, 'sign-in');
  // A token that was tried before must not take the place of the session.
  await button(page, 'Use a token or a password').click();
  await page.getByRole('textbox', { name: 'Token' }).fill('wrong');
  const refused = page.waitForRequest((request) => request.headers().authorization === 'Bearer wrong');
  await page.keyboard.press('Enter');
  await refused;
  await signInLink(page).click();
  await answer(root, ROOT);
  assert.equal(page.url(), view);
  await openMenu(root);
  await page.getByText('Signed in as root').waitFor();
  const { httpOnly, path } = await cookie(root, 'quorate_session');
  assert.deepEqual([httpOnly, path.replace(/\/$/, '')], [true, new URL(front.url).pathname]);
  assert.equal(await cookie(root, 'quorate_sign_in_'), undefined);
});

test("a tenant's link to acknowledge survives the sign-in, and groups give roles and tenants", async () => {
  const sent = await root.page.evaluate(async () => {
    const headers = { 'Quorate-Page': '1', 'Content-Type': 'application/json', 'X-Scope-OrgID': 'team-a' };
    const endsAt = new Date(Date.now() + 3_600e3);
    const body = JSON.stringify(['a', 'b'].map((db) => ({ labels: { alertname: 'Slow', db }, endsAt })));
    return (await fetch('./alertmanager/api/v2/alerts', { method: 'POST', headers, body })).status;
  });
  assert.equal(sent, 200);
  const { page } = ann;
  await page.goto(
    `${front.url}/tenants/team-a/acknowledge?filter=alertname%3D%22Slow%22&filter=db%3D%22a%22`,
  );
  await signInLink(page).click();
  await answer(ann, ANN);
  await button(page, 'Acknowledge 1 alert').click();
  await page.getByRole('heading', { name: 'Acknowledged by person ann.' }).waitFor();
  const { scopes, tenants, hasSession } = (await callerOf(ann)).data;
  assert.deepEqual([scopes.sort(), tenants, hasSession], [['read@team-a', 'rules@team-a'], ['team-a'], true]);
  assert.equal((await ask(page, 'api/v1/access/sessions')).status, 403);
  // A link to another tenant must ask for another login, instead of claiming that the alerts have resolved.
  await page.goto(`${front.url}/acknowledge?filter=alertname%3D%22Other%22`);
  await page.getByRole('alert').getByRole('button', { name: 'Switch login' }).waitFor();
});

test('a silence and the audit log name the person, who is not asked for a name', async () => {
  const { page } = ann;
  await page.goto(`${front.url}/#/silences/new?comment=Work&filter=${encodeURIComponent('{db="b"}')}`);
  await button(page, 'Create silence').click();
  await page.getByRole('link', { name: 'Silences' }).click();
  assert.match(await page.locator('.silences').innerText(), /· person ann/);
  await openMenu(ann);
  await page.getByText('Signed in as ann').waitFor();
  assert.equal(await page.getByRole('textbox', { name: /name/ }).count(), 0);
  await until('the audit log', async () => {
    const { data } = await ask(root.page, 'api/v1/access/changes');
    const own = data.filter(({ who }) => who.startsWith('person ann')).map(({ what }) => what);
    return /acknowledge/i.test(own) && /silence/i.test(own);
  });
});

test('somebody who is refused can choose another account, and an old callback leads to the web UI', async () => {
  await begin(other);
  await answer(other, GUEST);
  await other.page.getByRole('link', { name: 'Sign in with another account' }).click();
  const callback = await answer(other, ANN);
  assert.equal((await callerOf(other)).data.name, 'person ann');
  await other.page.goto(callback.url());
  assert.doesNotMatch(other.page.url(), /sign-in/);
});

test('a person without a role is refused', async () => {
  await begin(other);
  const response = await answer(other, GUEST);
  assert.equal(response.status(), 403);
  await assertRefused(response, /role/);
});

test('a person who has lost their roles loses their sessions at the next sign-in', async () => {
  ACCOUNTS[GUEST].groups = ['database'];
  await assertSignsIn(other, GUEST);
  const earlier = await cookie(other, 'quorate_session');
  ACCOUNTS[GUEST].groups = ['choir'];
  await begin(other);
  await assertRefused(await answer(other, GUEST), /role/);
  await other.context.addCookies([earlier]);
  await other.page.goto(`${front.url}/-/healthy`);
  await until('the refusal', async () => (await callerOf(other)).status === 401);
});

test("a page that may send metrics can't use the session of its visitor", async () => {
  const { name, value } = await cookie(root, 'quorate_session');
  const send = async (origin) => {
    const headers = { origin, cookie: `${name}=${value}`, 'content-type': 'application/json' };
    return (await fetch(`${front.url}/v1/metrics`, { method: 'POST', headers, body: '{}' })).status;
  };
  assert.deepEqual([await send(new URL(front.url).origin), await send('https://shop.example')], [200, 401]);
});

test('the lifetime of a token may be a string, as at Entra ID', async () => {
  provider.faults = { tokens: (tokens) => ({ ...tokens, expires_in: '600' }) };
  await assertSignsIn(other, ANN);
});

test('a token that the test has signed again is accepted if its claims are unchanged', async () => {
  provider.faults = { tokens: (tokens) => provider.resigned(tokens, {}) };
  await assertSignsIn(other, ANN);
});

const withClaims = (changes, key) => ({ tokens: (tokens) => provider.resigned(tokens, changes, key) });

for (const [what, faults, reason] of [
  [
    'state',
    { redirect: (params) => params.set('state', withOneChange(params.get('state'))) },
    /no such sign-in/,
  ],
  ['nonce', withClaims({ nonce: 'another' }), /nonce/i],
  ['audience', withClaims({ aud: 'another-client' }), /audience/i],
  [
    'second audience',
    withClaims({ aud: [CLIENT.client_id, 'another-client'] }),
    /another audience.*another-client/,
  ],
  ['time of issue', withClaims({ iat: undefined }), /when it was issued/],
  ['issuer', withClaims({ iss: `${provider.issuer}/another` }), /issuer/i],
  [
    'issuer in the callback',
    { redirect: (params) => params.set('iss', `${provider.issuer}/another`) },
    /issuer/,
  ],
  ['signature', withClaims({}, newKey()), /none of its keys/],
]) {
  test(`a wrong ${what} is refused`, async () => {
    provider.faults = faults;
    await begin(other);
    await assertRefused(await answer(other, ANN), reason);
  });
}

test('a replayed code is refused, even if the provider accepts it', async () => {
  let first;
  provider.faults = { tokens: (tokens) => (first ??= tokens) };
  await begin(other);
  const flow = await cookie(other, 'quorate_sign_in_');
  const callback = (await answer(other, ANN)).url();
  assert.ok(await cookie(other, 'quorate_session'));

  const replay = async (reason, cookies) => {
    await other.context.clearCookies();
    await other.context.addCookies(cookies);
    await assertRefused(await other.page.goto(callback), reason);
  };
  // The code is replayed in another browser, first without and then with a copy of the cookie.
  await replay(/no such sign-in/, []);
  provider.faults = {};
  await replay(/invalid_grant/, [flow]);

  // The code is replayed in another sign-in, for which the provider returns the first tokens again.
  const code = new URL(callback).searchParams.get('code');
  provider.faults = { redirect: (params) => params.set('code', code), tokens: () => first };
  await begin(other);
  await assertRefused(await answer(other, ANN), /nonce/i);
});

test('a changed cookie of a sign-in or of a session is refused', async () => {
  await begin(other);
  await changeCookie(other, 'quorate_sign_in_');
  await assertRefused(await answer(other, ANN), /no such sign-in/);
  await assertSignsIn(other, ANN);
  await changeCookie(other, 'quorate_session');
  assert.equal((await callerOf(other)).status, 401);
});

test('a foreign return address is refused', async () => {
  const { data } = await (await fetch(`${front.url}/api/v1/status/sign_in`)).json();
  const { host } = new URL(provider.issuer);
  for (const back of [provider.issuer, `//${host}`, `/\\${host}`, `@${host}`, '/../other', '/%2e%2e/other']) {
    const response = await fetch(`${data.url}?return=${encodeURIComponent(back)}`, { redirect: 'manual' });
    assert.deepEqual([response.status, response.headers.get('location')], [400, null], back);
  }
});

test("a sign-in works after the provider's key is rotated", async () => {
  provider.rotateKey();
  await assertSignsIn(other, ANN);
});

test('signing out ends this session alone, for a copy of its cookie too', async () => {
  await assertSignsIn(other, ANN);
  const copy = await cookie(other, 'quorate_session');
  await other.page.goto(`${front.url}/alerts`);
  await openMenu(other);
  await button(other.page, 'Sign out').click();
  await signInLink(other.page).waitFor();
  assert.equal(await cookie(other, 'quorate_session'), undefined);
  await other.context.addCookies([copy]);
  await until('the refusal', async () => (await callerOf(other)).status === 401);
  assert.equal((await callerOf(ann)).status, 200);
});

test('people stay signed in while the provider is down and the leader is killed', async () => {
  provider.isDown = true;
  const { groups } = (await ask(root.page, 'api/v1/status/cluster')).data;
  const { leaderNode } = groups.find(({ group }) => group === 0);
  const leader = cluster.nodes.findIndex(({ id }) => id === leaderNode);
  cluster.kill(leader);
  const survivors = nodes.filter((node) => node !== leader);
  for (const node of survivors) {
    nodes = [node];
    assert.equal((await callerOf(ann)).data.name, 'person ann');
  }
  nodes = survivors;
  await until('a change after the failover', async () => {
    const { data } = await ask(ann.page, 'api/v1/alerts/unacknowledge', { filter: ['db="a"'] });
    return data?.matched === 1;
  });
  provider.isDown = false;
  await assertSignsIn(other, ANN);
});

test("an administrator ends a person's sessions, and the dialog comes back", async () => {
  const { page } = root;
  await ann.page.goto(`${front.url}/alerts`);
  await ann.page.getByRole('heading', { name: /firing/ }).waitFor();
  await page.goto(`${front.url}/admin?tab=sessions`);
  assert.match(
    await page.getByRole('table').innerText(),
    /ann\s+id-2\s+.*read@team-a[\s\S]*root\s+id-1\s+admin@\*/,
  );
  await assertAccessible(page, 'sessions');
  page.once('dialog', (question) => question.accept());
  await button(page, 'End sessions of ann').first().click();
  await page.getByText(/^Ended \d+ sessions of ann\.$/).waitFor();
  await page.getByRole('cell', { name: 'ann', exact: true }).first().waitFor({ state: 'detached' });
  await until('the refusal', async () => (await callerOf(other)).status === 401);

  // Returning to a tab makes it poll.
  await ann.page.evaluate(() => document.dispatchEvent(new Event('visibilitychange')));
  await ann.page.getByRole('dialog').getByText('Your session has ended.').waitFor();
  await signInLink(ann.page).waitFor();
  assert.equal(await ann.page.locator('.account .login').count(), 0);
  assert.equal((await callerOf(root)).status, 200);
});

test('an ID token may have a further audience that is trusted', async () => {
  provider.faults = withClaims({ aud: [CLIENT.client_id, 'project', 'sibling'] });
  await assertSignsIn(other, ANN);
});

async function endSessionsOfAnn() {
  await root.page.goto(`${front.url}/admin?tab=sessions`);
  root.page.once('dialog', (question) => question.accept());
  await button(root.page, 'End sessions of ann').first().click();
  await until('the refusal', async () => (await callerOf(other)).status === 401);
}

test('a rule survives a new sign-in without a question, but not a sign-out', async () => {
  const { page, context } = other;
  const asked = [];
  page.on('dialog', (question) => asked.push(question.type()) && question.accept());
  const name = page.getByRole('textbox', { name: 'Name', exact: true });
  await page.goto(`${front.url}/rules?action=new&q=up`);
  await name.fill('MuchWork');
  await endSessionsOfAnn();
  await context.clearCookies();
  await page.evaluate(() => document.dispatchEvent(new Event('visibilitychange')));
  await signInLink(page).click();
  await answer(other, ANN);
  assert.equal(await name.inputValue(), 'MuchWork');
  assert.deepEqual(asked, []);

  await openMenu(other);
  await button(page, 'Sign out').click();
  await signInLink(page).waitFor();
  assert.deepEqual(asked, ['confirm']);
  assert.doesNotMatch(await page.evaluate(() => JSON.stringify({ ...sessionStorage })), /MuchWork/);
});

test('a typed secret survives a new sign-in, which opens another tab for that', async () => {
  const { page, context } = other;
  await assertSignsIn(other, ANN);
  await page.goto(`${front.url}/notifications`);
  await button(page, 'Add a receiver').click();
  await page.getByRole('textbox', { name: 'Name', exact: true }).fill('pager');
  await page.getByRole('textbox', { name: 'URL', exact: true }).fill('http://127.0.0.1:1/typed');
  await button(page, 'Add').click();
  await page.getByRole('dialog').waitFor({ state: 'detached' });
  await endSessionsOfAnn();
  await context.clearCookies();
  await page.evaluate(() => document.dispatchEvent(new Event('visibilitychange')));
  const [opened] = await Promise.all([context.waitForEvent('page'), signInLink(page).click()]);
  await answer({ page: opened }, ANN);
  await opened.close();
  await page.evaluate(() => dispatchEvent(new Event('focus')));
  await button(page, 'Save').click();
  await page.getByText('Saved.', { exact: true }).waitFor();
});
