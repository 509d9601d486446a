// A sign-in against Debian's Glewlwyd, through its own login page. `make test-sign-in` unpacks it and runs this.

import assert from 'node:assert/strict';
import { execFileSync, spawn } from 'node:child_process';
import { generateKeyPairSync } from 'node:crypto';
import * as fs from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { after, test } from 'node:test';
import { freeAddresses, QUIET, until } from '../cluster.mjs';
import { ask, openAtFront, signInLink, startFront } from '../front.mjs';
import { startSession } from '../session.mjs';

const ROOT = process.env.QUORATE_TEST_GLEWLWYD;
assert.ok(ROOT, 'QUORATE_TEST_GLEWLWYD must name the unpacked packages; run `make test-sign-in`');
const SECRET = 'secret-of-this-test';
const PASSWORD = 'password-of-ann';

const dir = fs.mkdtempSync(join(tmpdir(), 'quorate-glewlwyd-'));
after(() => fs.rmSync(dir, { recursive: true }));
const [address] = await freeAddresses('127.0.0.1', 1);
const origin = `http://${address}`;
const issuer = `${origin}/api/oidc`;
const front = await startFront();

/**
 * Copies Glewlwyd's web application, and resolves its symbolic links, because Glewlwyd follows no links that
 * leave that directory. Their targets are in packages that are either unpacked or installed.
 */
function copyWebApplication() {
  const source = '/usr/share/glewlwyd/webapp';
  for (const name of fs.readdirSync(join(ROOT, source), { recursive: true })) {
    let path = join(source, name);
    const entry = fs.lstatSync(join(ROOT, path));
    if (entry.isDirectory()) continue;
    if (name === 'config.json') path = '/usr/share/glewlwyd/templates/config.json';
    else if (entry.isSymbolicLink()) path = join(dirname(path), fs.readlinkSync(join(ROOT, path)));
    const found = [join(ROOT, path), path].find(fs.existsSync);
    if (found) fs.cpSync(found, join(dir, 'webapp', name), { dereference: true });
  }
}

function configuration() {
  const modules = join(ROOT, 'usr/lib/glewlwyd');
  const types = { html: 'text/html', css: 'text/css', js: 'text/javascript', json: 'application/json' };
  return `
    bind_address = "127.0.0.1"
    port = ${new URL(origin).port}
    external_url = "${origin}"
    api_prefix = "api"
    login_url = "login.html"
    static_files_path = "${dir}/webapp/"
    static_files_mime_types = (${Object.entries(types).map(([end, type]) => `{extension = ".${end}"; mime_type = "${type}"}`)})
    log_mode = "console"
    log_level = "ERROR"
    cookie_secure = 0
    admin_scope = "g_admin"
    profile_scope = "g_profile"
    hash_algorithm = "SHA512"
    user_module_path = "${modules}/user"
    user_middleware_module_path = "${dir}/none"
    client_module_path = "${modules}/client"
    user_auth_scheme_module_path = "${modules}/scheme"
    plugin_module_path = "${modules}/plugin"
    database = {type = "sqlite3"; path = "${dir}/glewlwyd.db"}
  `;
}

async function startGlewlwyd() {
  const libraries = fs.readdirSync(join(ROOT, 'usr/lib')).map((name) => join(ROOT, 'usr/lib', name));
  const env = { PATH: join(ROOT, 'usr/bin'), LD_LIBRARY_PATH: libraries.join(':') };
  const input = fs.readFileSync(join(ROOT, 'usr/share/dbconfig-common/data/glewlwyd/install/sqlite3'));
  execFileSync('sqlite3', [join(dir, 'glewlwyd.db')], { env, input });
  copyWebApplication();
  fs.mkdirSync(join(dir, 'none'));
  fs.writeFileSync(join(dir, 'glewlwyd.conf'), configuration());
  const child = spawn('glewlwyd', ['--config-file', join(dir, 'glewlwyd.conf')], { env, stdio: 'inherit' });
  child.unref();
  process.once('exit', () => child.kill('SIGKILL'));
  await until('Glewlwyd', async () => (await fetch(`${origin}/config`)).ok);
}

/** Adds a provider, a client and a person, as the administrator that a new database has. */
async function setUpGlewlwyd() {
  const headers = { 'content-type': 'application/json' };
  const send = async (method, path, body) => {
    const response = await fetch(`${origin}/api/${path}`, {
      method,
      headers,
      body: body && JSON.stringify(body),
    });
    assert.ok(response.ok, `${path}: ${response.status} ${await response.clone().text()}`);
    return response;
  };
  const login = await send('POST', 'auth/', { username: 'admin', password: 'password' });
  [headers.cookie] = login.headers.get('set-cookie').split(';');

  const users = await (await send('GET', 'mod/user/database')).json();
  users.parameters['data-format'].groups = { multiple: true, read: true, write: true };
  await send('PUT', 'mod/user/database', users);
  await send('PUT', 'mod/user/database/reset');
  const { privateKey, publicKey } = generateKeyPairSync('rsa', { modulusLength: 2_048 });
  const parameters = {
    iss: issuer,
    'jwt-type': 'rsa',
    'jwt-key-size': '256',
    key: privateKey.export({ type: 'pkcs1', format: 'pem' }),
    cert: publicKey.export({ type: 'spki', format: 'pem' }),
    'jwks-show': true,
    'auth-type-code-enabled': true,
    'pkce-allowed': true,
    'pkce-required': true,
    'allowed-scope': ['openid'],
    'email-claim': 'mandatory',
    claims: [{ name: 'groups', 'user-property': 'groups', type: 'string', mandatory: true }],
  };
  await send('POST', 'mod/plugin/', { module: 'oidc', name: 'oidc', display_name: 'OIDC', parameters });
  await send('POST', 'client/', {
    client_id: 'quorate',
    name: 'Quorate',
    confidential: true,
    password: SECRET,
    redirect_uri: [`${front.url}/sign-in/callback`],
    authorization_type: ['code'],
    token_endpoint_auth_method: ['client_secret_basic'],
    scope: [],
  });
  const scope = ['openid', 'g_profile'];
  await send('POST', 'user/', {
    username: 'ann',
    email: 'ann@example.org',
    password: PASSWORD,
    scope,
    groups: ['choir', 'ops'],
  });
}

await startGlewlwyd();
await setUpGlewlwyd();
fs.writeFileSync(join(dir, 'secret'), SECRET);
const { cluster, browser } = await startSession(3, {
  ...QUIET,
  QUORATE_ALERTING_EXTERNAL_URL: front.url,
  QUORATE_OIDC_ISSUER: issuer,
  QUORATE_OIDC_CLIENT_ID: 'quorate',
  QUORATE_OIDC_CLIENT_SECRET_FILE: join(dir, 'secret'),
  QUORATE_OIDC_GROUP_ROLES: 'ops=read@team-a',
});
front.nodeFor = (path) => cluster.url(path.startsWith('/sign-in/callback') ? 1 : 0);

test('a person signs in at Glewlwyd, returns to the view with the roles of a group, and signs out', async () => {
  const { page, origins } = await openAtFront(browser);
  const view = `${front.url}/alerts?tab=silences&tenant=team-a`;
  await page.goto(view);
  await signInLink(page).click();
  await page.locator('#username').fill('ann');
  await page.locator('#password').fill(PASSWORD);
  await page.keyboard.press('Enter');
  await page.getByRole('checkbox').first().check();
  await page.getByRole('button', { name: 'Grant access' }).click();
  await page.getByRole('button', { name: 'Continue' }).click();
  await page.waitForURL((url) => url.href.startsWith(front.url));
  assert.equal(page.url(), view, await page.innerText('body'));
  await page.getByText('No active silences.').waitFor();
  const { name, scopes } = (await ask(page, 'api/v1/status/caller')).data;
  assert.deepEqual([name, scopes], ['person ann@example.org', ['read@team-a']]);
  await page.locator('.account summary').click();
  await page.getByRole('button', { name: 'Sign out' }).click();
  await signInLink(page).waitFor();
  assert.deepEqual([...origins], [new URL(front.url).origin, origin]);
});
