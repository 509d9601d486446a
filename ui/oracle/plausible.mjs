// Makes up results that fit a panel's queries, its legends, its transformations and its value mappings.

const AGGREGATION = /\b(sum|avg|min|max|count|stddev|quantile|scalar|vector|time)\s*(\(|by\b)/i;
const NUMERIC_LABEL = /^(id|code|status(_code)?|port|cpu|year|month|day|size)$/;
const BOUNDS = ['0.1', '1', '+Inf'];

const wordsIn = (text) => text.match(/[A-Za-z_][\w.]*/g) ?? [];

/** The names in the panel's settings that could be labels. */
function mentioned({ transformations, fieldConfig, options }) {
  const settings = (transformations ?? []).map((step) => {
    const { excludeByName, renameByName, indexByName, fields, include, filters, sort, ...rest } =
      step.options ?? {};
    return [
      Object.keys({
        ...excludeByName,
        ...renameByName,
        ...indexByName,
        ...(!Array.isArray(fields) && fields),
      }),
      [rest.byField, rest.rowField, rest.columnField, rest.valueLabel, rest.keepLabels, include?.names],
      [filters?.map(({ fieldName }) => fieldName), sort?.map(({ field }) => field)],
    ];
  });
  const matched = fieldConfig?.overrides?.map(({ matcher }) => matcher?.id === 'byName' && matcher.options);
  return [settings, matched, options?.reduceOptions?.fields?.replace(/^\/\^|\$\/$/g, '')]
    .flat(4)
    .filter((name) => typeof name === 'string')
    .map((name) => name.replace(/ \d+$/, ''))
    .filter((name) => /^[a-z][a-z\d_]*$/.test(name));
}

function labelNamesOf({ expr, legend, format }, panel) {
  const bare = expr.replace(/"(?:[^"\\]|\\.)*"|`[^`]*`/g, '""');
  const ofLegend = [...legend.matchAll(/\{\{(.+?)\}\}/g)].map(([, name]) => name.trim());
  const by = /\bby\s*\(([^)]*)\)/i.exec(bare)?.[1];
  const replaced = [...expr.matchAll(/,\s*"(\w+)"\s*,\s*"\$/g)].map(([, name]) => name);
  const names =
    by !== undefined
      ? [...wordsIn(by), ...replaced]
      : AGGREGATION.test(bare)
        ? replaced
        : [...ofLegend, ...(format === 'table' ? mentioned(panel) : []), 'instance', 'job'];
  const kept = new Set(
    names.filter((name) => name !== '__name__' && (name !== 'le' || !/histogram_quantile/.test(bare))),
  );
  return { names: [...kept], metric: /^\s*([\w:]+)\s*(\{[^}]*\})?\s*$/.exec(bare)?.[1] };
}

function labelValueOf(name, series) {
  if (name === 'le') return BOUNDS[series];
  if (name === 'job') return 'job';
  return NUMERIC_LABEL.test(name) ? String(200 + 101 * series) : `${name}-${'bac'[series]}`;
}

/** Generates a response of Prometheus's API. Some series are missing, and some have a gap. */
export function responseOf(query, panel, random) {
  const { names, metric } = labelNamesOf(query, panel);
  const { mappings = [], unit = '' } = panel.fieldConfig?.defaults ?? {};
  const mapped = mappings.flatMap(({ type, options, value }) =>
    type === 'value' ? Object.keys(options ?? {}) : [value],
  );
  const usual = mapped.filter((value) => value && Number.isFinite(Number(value)));
  const power = /^(dateTime|time:)/.test(unit) ? 12 : unit === 'percentunit' ? -1 : random.integer(-1, 7);
  const sample = () =>
    String(random.chance(0.3) ? random.pick([0, ...usual, ...usual]) : random.size(power, power + 0.3));
  const isHistogram = names.includes('le');
  const all =
    names.length === 0 ? [0] : [0, 1, 2].filter((series) => series < 2 || isHistogram || random.chance(0.7));
  const { at } = query;
  const result = all.map((series) => {
    const pairs = names.map((name) => [name, labelValueOf(name, isHistogram && name !== 'le' ? 0 : series)]);
    const labels = Object.fromEntries([...(metric ? [['__name__', metric]] : []), ...pairs].sort());
    if (typeof at === 'number') return { metric: labels, value: [at / 1e3, sample()] };
    const gap = series === 1 && at.count > 2 && !isHistogram ? random.integer(1, at.count - 2) : -1;
    const values = Array.from({ length: at.count }, (_, step) => [
      (at.startMs + step * at.stepMs) / 1e3,
      sample(),
    ]);
    return { metric: labels, values: values.filter((_, step) => step !== gap) };
  });
  return { resultType: typeof at === 'number' ? 'vector' : 'matrix', result };
}
