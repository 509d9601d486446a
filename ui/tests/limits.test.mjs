// The limits in the Admin view, compared with those that the command prints.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { startSession } from './session.mjs';

const { cluster, page, visit } = await startSession(1);

/** Each row is `[name, value, set for]`. */
function printed() {
  const lines = cluster.run(['cluster', 'limits', 'show', '--tenant', 'team-a']).trim().split('\n');
  const rows = lines
    .map((line) =>
      line
        .replaceAll('│', '')
        .trim()
        .split(/\s{2,}/),
    )
    .filter((cells) => cells.length === 3);
  return rows
    .slice(1)
    .map(([name, value, scope]) => [name, value, scope.replace('the tenant', 'this tenant')]);
}

async function shown() {
  await visit('admin?tenant=team-a');
  const rows = await page.getByRole('table', { name: 'Limits' }).locator('tbody tr').all();
  const cells = await Promise.all(rows.map((row) => row.locator('td').allInnerTexts()));
  // The web UI groups the digits of every number.
  return cells.map(([name, value, , scope]) => [name, value.replace(/\s/g, ''), scope]);
}

test('every limit has the value and the scope that the command prints', async () => {
  const defaults = await shown();
  assert.deepEqual(defaults, printed());
  assert.deepEqual(
    defaults.find(([name]) => name === 'local_retention'),
    ['local_retention', 'off', 'the cluster'],
  );

  cluster.run(['cluster', 'limits', 'set', 'ooo_window=0s', 'max_ahead=0s', 'max_exemplars_per_shard=0']);
  const own = ['max_query_range=36h', 'max_series=18446744073709551615', 'max_labels=1500'];
  cluster.run(['cluster', 'limits', 'set', ...own, '--tenant', 'team-a']);
  assert.deepEqual(await shown(), printed());
});
