// Builds the frames that Grafana's data sources make from a response. This is a port of their source code,
// which can't be imported: half of it is in Go, and the package with the other half depends on a code editor
// and a component library.

import { grafana } from './grafana.mjs';

const numberOf = (text) => Number(text.replace('Inf', 'Infinity'));

function legendOf({ legend, expr, isLogQl }, { __name__: metric = '', ...labels }) {
  const all = { ...(metric && { __name__: metric }), ...labels };
  const pairs = Object.entries(labels).map(([name, value]) => `${name}=${JSON.stringify(value)}`);
  const selector = metric && pairs.length === 0 ? metric : `${metric}{${pairs.sort().join(', ')}}`;
  if (legend === '__auto') return Object.keys(all).length > 0 ? undefined : expr;
  const name = legend ? legend.replace(/\{\{\s*(.+?)\s*\}\}/g, (_, label) => all[label] ?? '') : selector;
  return name === '{}' && !isLogQl ? expr : name || undefined;
}

/** A frame for each series, as the backend returns them. */
export function seriesFramesOf(query, { result }) {
  return result.map(({ metric, value, values = [value] }) => ({
    refId: query.refId,
    length: values.length,
    meta: { typeVersion: [0, 1] },
    fields: [
      {
        name: 'Time',
        type: 'time',
        config: { interval: query.at.stepMs },
        values: values.map(([seconds]) => seconds * 1e3),
      },
      {
        name: metric.__name__ ?? 'Value',
        type: 'number',
        labels: { ...metric },
        config: { displayNameFromDS: legendOf(query, metric) },
        values: values.map(([, text]) => numberOf(text)),
      },
    ],
  }));
}

function nameAutomatically(own, all) {
  const named = own.filter(({ fields }) => fields[1].labels.__name__);
  const common = own.length > 1 ? grafana.findCommonLabels(named.map(({ fields }) => fields[1].labels)) : {};
  for (const frame of named) {
    const [, field] = frame.fields;
    field.config.displayNameFromDS = grafana.getFieldDisplayName(
      { ...field, name: 'Value' },
      frame,
      all,
      common,
    );
  }
}

function tableOf(refId, own, valueName) {
  const rows = own
    .flatMap(({ fields: [time, { labels, values }] }) =>
      values.map((value, row) => ({ ms: time.values[row], labels, value })),
    )
    .sort((a, b) => a.ms - b.ms);
  const column = (name, type, read) => ({ name, type, config: {}, values: rows.map(read) });
  const names = new Set(own.flatMap(({ fields }) => Object.keys(fields[1].labels).sort()));
  const labels = [...names].map((name) => column(name, 'string', (row) => row.labels[name] ?? ''));
  const fields = [
    column('Time', 'time', ({ ms }) => ms),
    ...labels,
    column(valueName, 'number', ({ value }) => value),
  ];
  return { refId, length: rows.length, fields };
}

function histogramsOf(own) {
  const keyOf = ({ fields }) => JSON.stringify({ ...fields[1].labels, le: undefined });
  return [...new Set(own.map(keyOf))].map((key) => own.filter((frame) => keyOf(frame) === key));
}

/**
 * Returns one frame with the count of each bucket. It relies on the generated buckets being sorted and having
 * the same times.
 */
function bucketsOf(own) {
  const counts = own.map(({ fields: [, field] }, at) => {
    const below = own[at - 1]?.fields[1].values;
    const name = field.labels.le ?? field.config.displayNameFromDS;
    const values = field.values.map((value, row) => (below ? Math.max(0, value - below[row]) : value));
    return { ...field, name, config: { displayNameFromDS: name }, values };
  });
  return { ...own[0], fields: [own[0].fields[0], ...counts] };
}

/** `answers` has each query of a panel with its response. */
export function dataFramesOf(answers) {
  const all = answers.flatMap(({ query, response }) => seriesFramesOf(query, response));
  const queries = [...new Map(answers.map(({ query }) => [query.refId, query])).values()];
  const framesOf = ({ refId }) => all.filter((frame) => frame.refId === refId);
  const inFormat = (wanted) => queries.filter(({ format }) => format === wanted);
  for (const query of queries) if (query.legend === '__auto') nameAutomatically(framesOf(query), all);
  const tables = inFormat('table');
  const valueNameOf = ({ refId, isLogQl }) => (tables.length > 1 || isLogQl ? `Value #${refId}` : 'Value');
  return [
    ...inFormat('time_series').flatMap(framesOf),
    ...tables.map((query) => tableOf(query.refId, framesOf(query), valueNameOf(query))),
    ...inFormat('heatmap').flatMap((query) => histogramsOf(framesOf(query)).map(bucketsOf)),
  ];
}
