// The expressions of deploy/rules/kubernetes-events.yml on a real node, because `quorate rules test` evaluates no LogQL.
// The texts and the intervals are those of Kubernetes 1.34.

import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import { fileURLToPath } from 'node:url';
import { Cluster, QUIET, until } from './cluster.mjs';

const cluster = await Cluster.start(1, QUIET);
after(() => cluster.stop());
const START_S = Math.floor(Date.now() / 1e3) - 3_600;
const streams = [];

/** Adds a line for each [second, count] of an event. */
function event(object, type, reason, message, times, metadata = {}) {
  const [kind, name] = object.split(' ');
  const text = `${kind} shop/${name}: ${reason}: ${message}`;
  streams.push({
    stream: { job: 'kubernetes-events', kind, type, namespace: 'shop' },
    values: times.map(([second, count]) => [
      `${START_S + second}000000000`,
      text,
      { name, reason, count: String(count), ...metadata },
    ]),
  });
}

const every = (seconds, count) => Array.from({ length: count }, (_, at) => [at * seconds, at + 1]);
const at = (second) => [[second, 1]];
const WEB = { container: 'web', node: 'a' };
const CRASH = 'Back-off restarting failed container web in pod';
// After its initial burst, the kubelet sends only one event in five minutes, and that event may have another
// reason.
event('Pod crash', 'Warning', 'BackOff', CRASH, [...every(13, 25), [612, 48], [1_212, 94]], WEB);
event('Pod twice', 'Warning', 'BackOff', CRASH, every(13, 2), WEB);
event('Pod image', 'Normal', 'BackOff', 'Back-off pulling image "shop:2"', every(13, 12), WEB);
event('Pod image', 'Warning', 'Failed', 'Error: ImagePullBackOff', every(13, 12), WEB);
event('Pod secret', 'Warning', 'Failed', 'Error: secret "db" not found', every(13, 12), WEB);
event('Pod mount', 'Warning', 'FailedMount', 'MountVolume.SetUp failed for volume "db"', every(16, 9));
event('Pod slow', 'Warning', 'FailedMount', 'MountVolume.SetUp failed for volume "db"', every(2, 4));
event('Pod large', 'Warning', 'Evicted', 'The node was low on resource: memory.', at(30), { node: 'a' });

const pushed = await fetch(`${cluster.url()}/loki/api/v1/push`, {
  method: 'POST',
  headers: { 'Content-Type': 'application/json' },
  body: JSON.stringify({ streams }),
});
assert.ok(pushed.ok, await pushed.text());
const file = fileURLToPath(new URL('../../deploy/rules/kubernetes-events.yml', import.meta.url));
cluster.run(['rules', 'apply', file]);
const { rules } = await until(
  'the group',
  async () => (await cluster.json('/api/v1/rules?language=logql')).data.groups[0],
);

const pod = (name, more) => ({ namespace: 'shop', pod: name, ...more });
/** The labels of each alert's only series, and the first and the last minute in which it has that series. */
const EXPECTED = {
  KubernetesContainerCrashLooping: [pod('crash', { container: 'web' }), 1, 35],
  KubernetesImagePullFails: [pod('image', { container: 'web' }), 1, 17],
  KubernetesContainerNotCreated: [pod('secret'), 2, 17],
  KubernetesMountFails: [pod('mount'), 3, 17],
  KubernetesPodsEvicted: [{ namespace: 'shop', node: 'a' }, 1, 15],
};

test('each alert on events has a case', () => {
  assert.deepEqual(rules.map(({ name }) => name).sort(), Object.keys(EXPECTED).sort());
});

for (const { name, query } of rules)
  test(`${name} holds without a gap, and only for its own case`, async () => {
    const [labels, first, last] = EXPECTED[name];
    for (let minute = first; minute < 60; minute++) {
      const params = new URLSearchParams({ query, time: START_S + minute * 60 });
      const { data } = await cluster.json(`/loki/api/v1/query?${params}`);
      const found = data.result.map(({ metric }) => metric);
      assert.deepEqual(found, minute <= last ? [labels] : [], `minute ${minute}`);
    }
  });
