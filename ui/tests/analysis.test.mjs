// The expected range, outliers and diagnoses, against a node with days of history and an incident.

import assert from 'node:assert/strict';
import { afterEach, before, test } from 'node:test';
import { assertAccessible } from './accessibility.mjs';
import { INCIDENT_MS, incident, incidentLines, ODD_SHOP, shops, workers } from './analysis_data.mjs';
import { settled } from './browser.mjs';
import { QUIET, until } from './cluster.mjs';
import { startSession } from './session.mjs';

const {
  cluster,
  page,
  errors,
  visit: visitPath,
} = await startSession(1, { ...QUIET, QUORATE_LIMITS_MAX_AHEAD: '1h' });
/** The end of the views' time range. Only the series of `incident` go on after it. */
const endMs = Math.floor(Date.now() / 60e3) * 60e3;

before(async () => {
  for (const text of [shops(endMs), workers(endMs), incident(endMs)]) cluster.write(text);
});

afterEach(async () => {
  assert.deepEqual(errors.splice(0), []);
  assert.equal(await page.evaluate(() => window.harmed), undefined);
});

const ago = (ms) => new Date(endMs - ms).toISOString();

/** Opens a view on the last hour of the data, unless `params` has another range. */
const visit = (view, params) =>
  visitPath(`${view}?${new URLSearchParams({ from: ago(3_600e3), to: ago(0), tz: 'utc', ...params })}`);

async function click(locator, options) {
  await locator.click(options);
  await settled(page);
}

const region = (name) => page.getByRole('region', { name, exact: true });
const textOf = (name) => region(name).innerText();
const checkbox = (name) => page.getByRole('checkbox', { name });

const applyRule = (name, rule) =>
  cluster.apply('rules', `${name}.yml`, `groups:\n- name: ${name}\n  interval: 1s\n  rules:\n  ${rule}\n`);

/**
 * Returns where the graph has pixels of the band and of unusual points. For each kind, it gives the first and
 * the last position as shares of the time range.
 */
function painted() {
  return page.locator('.chart canvas').evaluate((canvas) => {
    const { offsetLeft, clientWidth } = document.querySelector('.u-over');
    const { data } = canvas.getContext('2d').getImageData(0, 0, canvas.width, canvas.height);
    const spread = (isWanted) => {
      const shares = new Set();
      for (let at = 0; at < data.length; at += 4)
        if (isWanted(at)) shares.add((((at / 4) % canvas.width) - offsetLeft) / clientWidth);
      return shares.size > 0 ? [Math.min(...shares), Math.max(...shares)] : null;
    };
    // Unlike the edge of a line, the band has the same opacity in many rows.
    const isBand = (at) => [0, 1, 2, 3, 4].every((row) => data[at + 4 * row * canvas.width + 3] === 46);
    return {
      band: spread(isBand),
      unusual: spread((at) => data[at] === 0xbb && data[at + 1] === 0x22 && data[at + 3] === 255),
    };
  });
}

test('the most unusual series gets a band, marks and a sentence, and the URL keeps them', async () => {
  await visit('explore', { q: 'orders # of all shops' });
  assert.deepEqual(await painted(), { band: null, unusual: null });
  await click(checkbox('Expected range'));
  await page.reload();
  await settled(page);
  const text = await textOf('Expected range');
  assert.match(text, /Unusually high at/);
  assert.ok(text.includes(`shop=${ODD_SHOP} is the least usual of 8 series`), text);
  const { data } = await cluster.json(`/api/v1/analysis/explain?query=orders&time=${endMs / 1e3}`);
  assert.ok(text.includes(data.series[0].sentence), text);
  const { band, unusual } = await painted();
  assert.ok(band[0] < 0.02 && band[1] > 0.98, `the band covers ${band}`);
  assert.ok(Math.abs(unusual[0] - 2 / 3) < 0.04 && unusual[1] > 0.98, `the marks cover ${unusual}`);
  await click(page.getByText('Alert when it is unusual'));
  await assertAccessible(page, 'expected');
});

test('a row chooses the series, and a click or Enter the time', async () => {
  await visit('explore', { q: 'orders', expected: 1 });
  await click(page.locator('.u-over'));
  assert.match(await textOf('Expected range'), /As expected at/);
  await page.locator('.u-over').hover({ position: { x: 100, y: 100 } });
  assert.match(await page.locator('.values').innerText(), /Expected: [\d.]+ to [\d.]+/);
  await click(page.getByRole('button', { name: 'Explain the end of the range' }));
  assert.match(await textOf('Expected range'), /Unusually high at/);
  await click(page.getByRole('row', { name: /shop-2/ }));
  assert.match(await textOf('Expected range'), /As expected at/);
  const { band, unusual } = await painted();
  assert.ok(band && !unusual, `the band covers ${band}, the marks ${unusual}`);
  for (const key of ['ArrowLeft', 'Enter']) await page.locator('.chart').press(key);
  assert.equal(new URL(page.url()).searchParams.get('at'), ago(0));
});

test('without a band, the reason is shown', async () => {
  await visit('explore', { q: 'room_celsius', expected: 1 });
  assert.match(await textOf('Expected range'), /No expected range at[\s\S]*history/);
  assert.equal((await painted()).band, null);
  await visit('explore', { q: 'orders', expected: 1, to: ago(-3_600e3) });
  assert.match(await textOf('Expected range'), /there is no value to explain/);
  await visit('explore', { q: 'anomaly_score(orders)', expected: 1 });
  await page.getByText(/Enter its argument/).waitFor();
});

test('the node accepts the offered rule, whatever the query contains', async () => {
  const selector = `orders{shop=${JSON.stringify(ODD_SHOP)}}`;
  await visit('explore', { q: `sum( # one shop\n${selector})`, expected: 1 });
  applyRule('offered', await page.locator('.rule').textContent());
  const rule = await until('the rule', async () => {
    const { data } = await cluster.json('/api/v1/rules?rule_group[]=offered');
    return data.groups[0].rules.find(({ health }) => health === 'ok');
  });
  assert.deepEqual([rule.query, rule.duration], [`abs(anomaly_score(sum(${selector}))) > 1`, 900]);
});

test('the editor completes and colours the functions, and still finds errors', async () => {
  await visit('explore', {});
  await page.waitForFunction(() => document.querySelector('textarea').hidden);
  await page.keyboard.type('anomaly_');
  await page.getByRole('option', { name: /anomaly_upper/ }).waitFor();
  const calls = [
    ...['score', 'expected', 'upper', 'lower'].map((name) => `anomaly_${name}(up)`),
    ...['covariance', 'correlation'].map((name) => `${name}_over_time(up[1h], up[1h])`),
    'forecast(up, 60)',
    'outlier_score(up[1h])',
    'rate(forecast)',
  ];
  await page.keyboard.press('Control+A');
  await page.keyboard.insertText(calls.join(' + '));
  const marked = page.locator('.cm-lintRange-error');
  await until(
    'only the last argument is marked',
    async () => String(await marked.allInnerTexts()) === 'forecast',
  );
  const colourOf = (name) =>
    page
      .locator('.cm-line span', { hasText: new RegExp(`^${name}$`) })
      .first()
      .evaluate((span) => getComputedStyle(span).color);
  for (const call of calls) assert.equal(await colourOf(call.split('(')[0]), await colourOf('rate'), call);
});

test('Explore finds the odd one out, also among the series that it left out, or says that there is none', async () => {
  await visit('explore', { q: 'jobs_done' });
  await click(checkbox('Find the odd one out'));
  assert.match(await textOf('Odd one out'), /^1 of 120 series is unlike the others.*\s+worker=77\s+score/);
  const swatch = await region('Odd one out').locator('.swatch').getAttribute('style');
  assert.doesNotMatch(swatch, /--band/, 'it has no line');
  await assertAccessible(page, 'odd');
  await click(region('Odd one out').getByRole('button'));
  assert.match(await page.locator('.only').innerText(), /worker=77/);
  await visit('explore', { q: 'jobs_done{worker!="77"}', odd: 1 });
  assert.match(await textOf('Odd one out'), /^None of the 119 series is unlike the others/);
  await visit('explore', { q: 'room_celsius', odd: 1 });
  assert.match(await textOf('Odd one out'), /can’t be compared/);
});

test('Hosts finds the odd one out, and names the column', async () => {
  await visit('hosts', {});
  await click(checkbox('Find the odd one out'));
  assert.match(await textOf('Odd one out'), /^1 of 8 hosts is unlike the others.*\s+web-3\s+CPU: score/);
  assert.match(await page.locator('tr.marked').innerText(), /web-3\s+unlike the others:/);
  await assertAccessible(page, 'odd-hosts');
  await visit('hosts', { odd: 1, to: ago(INCIDENT_MS + 60e3) });
  assert.match(await textOf('Odd one out'), /^None of the 8 hosts/);
});

/** The text of all rows, with their folded series. */
const ranked = () => page.locator('.ranking ol').textContent();

test('a time finds errors and latency, with their units, and not what stayed the same', async () => {
  await visit('changes', { at: ago(INCIDENT_MS) });
  const text = await ranked();
  for (const name of ['checkout_errors_total', 'checkout_wait_seconds', 'cache_memory_bytes', 'web-3'])
    assert.ok(text.includes(name), `${name} isn't in ${text}`);
  assert.match(text, /db_query_seconds.*?mean[45]\d(\.\d)? ms →to \d{3} ms/);
  assert.match(text, /build_info.*?appeared/);
  assert.doesNotMatch(text, /room_celsius/);
  await click(page.getByRole('button', { name: /^Errors/ }));
  await page.reload();
  await settled(page);
  assert.equal(await page.locator('.ranking .change').count(), 1);
  assert.match(await ranked(), /checkout_errors_total.*0\.\d+\/s →to 2\d(\.\d)?\/s.*correlation (0\.9|1\.0)/);
  await click(page.locator('.ranking .what a'));
  assert.match(new URL(page.url()).searchParams.get('q'), /rate\(checkout_errors_total/);
  assert.match(await page.locator('.facts').innerText(), /^1 series/);
});

test('Explore leads to what changed with its query, and series that changed alike are folded', async () => {
  await visit('explore', { q: 'checkout_wait_seconds' });
  await click(page.getByRole('link', { name: 'What changed with it?' }));
  assert.match(await textOf('Subject'), /checkout_wait_seconds[\s\S]*2\d\d ms →\s*to\s*4\.\d+ s/);
  const folded = page.locator('.ranking .change', { hasText: 'cache_memory_bytes' });
  await click(folded.locator('summary'));
  assert.equal((await folded.innerText()).match(/cache_memory_bytes/g).length, 3);
  assert.match(await folded.innerText(), /at the same time/);
  await assertAccessible(page, 'diagnosis');
});

test('a subject without a clear change is said to be unsure, once, and one with such a change is not', async () => {
  await visit('changes', { at: ago(INCIDENT_MS), q: 'room_celsius' });
  const text = await page.locator('.findings').innerText();
  assert.match(
    text,
    /^This may be unrelated\. .*\s+Unsure: the subject didn't change clearly at the given time/,
  );
  assert.equal(text.match(/didn't change clearly/g).length, 1);
  assert.match(await textOf('Changed at that time'), /checkout_errors_total/);
  await assertAccessible(page, 'unsure-diagnosis');
  await visit('changes', { at: ago(INCIDENT_MS), q: 'checkout_wait_seconds' });
  assert.doesNotMatch(await page.locator('.findings').innerText(), /Unsure/);
});

test('an alert is diagnosed by its labels, and its link outlasts it', async () => {
  // The rule uses a long range, so that its condition stays true on a slow machine too.
  applyRule('rush', '- {alert: Rush, expr: "last_over_time(orders[1h]) > 200"}');
  await until('the alert', async () => {
    const { data } = await cluster.json('/api/v1/alert_summary?search=Rush');
    return data.matched > 0;
  });
  await visit('alerts', { search: 'Rush' });
  await assertAccessible(page, 'alert-to-diagnose');
  await click(page.getByRole('link', { name: 'Diagnose' }));
  assert.match(await page.getByRole('heading', { level: 1 }).innerText(), /^What changed with Rush$/);
  assert.ok((await page.locator('.diagnosed').innerText()).includes(ODD_SHOP));
  assert.match(await ranked(), /checkout_errors_total/);
  assert.doesNotMatch(await page.locator('main').innerText(), /cause/i);
  await assertAccessible(page, 'alert-diagnosis');
  await visit('changes', { alert: 'Forgotten', at: ago(INCIDENT_MS) });
  assert.match(await page.getByRole('alert').innerText(), /no .*alert/i);
  await click(page.getByRole('button', { name: /^Show what changed at/ }));
  assert.match(await ranked(), /checkout_errors_total/);
});

// This test comes last, because its lines add a list to every diagnosis.
test('new patterns of log lines are listed as text, with their echoes and a link to the lines', async () => {
  const path = '/api/v1/import/logs?labels=service_name&message=text';
  // The first write creates the groups, and gets 503 if that takes long. A repeated request is stored once.
  await until('the groups of lines', async () => {
    const { status } = await fetch(cluster.url() + path, { method: 'POST', body: incidentLines(endMs) });
    assert.ok([204, 503].includes(status), `status ${status}`);
    return status === 204;
  });
  await visit('changes', { at: ago(INCIDENT_MS) });
  const rows = region('Changed in the logs').locator('.change');
  assert.match(
    await rows.first().innerText(),
    /^error: the key <_> of .* is revoked\s+bank · error[\s\S]*new/,
  );
  assert.match(await rows.nth(1).innerText(), /client <_> hung up[\s\S]*expected, \d+ before/);
  await click(rows.first().locator('summary'));
  const opened = await rows.first().innerText();
  assert.ok(opened.includes(ODD_SHOP), opened);
  assert.match(opened, /checkout · [\d,]+ lines error: call <_> to bank failed/);
  const link = new URL(await rows.first().locator('a').first().getAttribute('href'), page.url());
  const search = new URLSearchParams({ query: link.searchParams.get('query'), since: '2h' });
  const { data } = await cluster.json(`/loki/api/v1/query_range?${search}`);
  assert.match(data.result[0].values[0][1], /is revoked$/);
  await assertAccessible(page, 'diagnosis-of-lines');
});
