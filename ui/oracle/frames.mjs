// Generates frames like those of Prometheus's data source.

const STEP_MS = 60e3;
const START_MS = Date.UTC(2026, 0, 5);

const sample = (random) => random.pick([0, 1, random.integer(2, 9), random.integer(10, 99) / 4]);

/** The results of instant queries in the format `table`. */
export function tablesOf(random, count = random.integer(1, 3)) {
  return ['A', 'B', 'C'].slice(0, count).map((refId) => {
    const pods = ['web', 'db', 'cache', 'Api'].filter((pod) => pod === 'db' || random.chance(0.7));
    const rows = random.chance(0.2) ? [...pods, 'db'] : pods;
    const labels = {
      code: rows.map((pod, row) => (row < pods.length ? `${200 + 100 * (pod.length % 3)}` : '1000')),
      node: rows.map((pod) => `n${pod.length % 2}`),
      pod: rows,
    };
    const names = [...random.some(['code', 'node'], 0.8), 'pod'];
    const fields = [
      { name: 'Time', type: 'time', values: rows.map(() => START_MS) },
      ...names.map((name) => ({ name, type: 'string', values: labels[name] })),
      {
        name: count > 1 ? `Value #${refId}` : 'Value',
        type: 'number',
        values: rows.map(() => sample(random)),
      },
    ];
    return { refId, fields };
  });
}

/** Generates the results of range queries. Some series lack a sample. */
export function seriesOf(random) {
  const [hasMetric, hasNode, hasLegend] = [random.chance(0.3), random.chance(), random.chance()];
  return random.list(1, 3, (at) => {
    const steps = [0, 1, 2, 3].filter((step) => step === 1 || random.chance(0.85));
    const pod = ['web', 'db', 'cache'][at];
    const labels = { ...(hasMetric && { __name__: 'up' }), ...(hasNode && { node: `n${at % 2}` }), pod };
    const value = {
      name: hasMetric ? 'up' : 'Value',
      type: 'number',
      values: steps.map(() => sample(random)),
    };
    return {
      refId: at === 2 ? 'B' : 'A',
      fields: [
        { name: 'Time', type: 'time', values: steps.map((step) => START_MS + step * STEP_MS) },
        { ...value, labels, displayName: hasLegend ? `pod ${pod}` : undefined },
      ],
    };
  });
}
