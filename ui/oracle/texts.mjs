// Computes the texts of a panel, with our code and with Grafana's. Both functions take a panel that `migrate`
// has converted, and return a list of lines.

import { configured, grafana, theme, transformed } from './grafana.mjs';
import * as quorate from './quorate.mjs';

const FIGURES = ['stat', 'gauge', 'bargauge', 'piechart'];
const LEGENDS = ['timeseries', 'histogram', 'state-timeline', 'status-history'];
const TABLES = ['table', 'barchart'];

export const hasTexts = ({ type }) => [...FIGURES, ...LEGENDS, ...TABLES].includes(type);

const calcsOf = ({ type, options }) =>
  type === 'timeseries' ? [...new Set(options?.legend?.calcs ?? [])] : [];

export function ourTexts(panel, answers, interpolate, schemaVersion) {
  const { calculated, columnsOf, isHidden, joined } = quorate;
  const context = { ...quorate.CONTEXT, interpolate };
  const results = answers.map(({ query, response }) =>
    quorate.resultOf(query, response, panel.type === 'heatmap'),
  );
  const steps = panel.transformations ?? [];
  const frames = quorate.transform(quorate.framesOf(results), steps, interpolate, schemaVersion, 'UTC');
  if (FIGURES.includes(panel.type))
    return quorate
      .readingsOf(panel, frames, context)
      .readings.map(({ name, shown }) => [name, joined(shown)]);
  if (TABLES.includes(panel.type)) {
    const sampled = frames.map(quorate.samplesOnly);
    const tables = panel.options?.transform ? quorate.oldTable(sampled, panel.options) : sampled;
    return columnsOf(panel, tables, context)
      .filter((column) => column.field.values.length > 0 && !column.custom.hidden && !isHidden(column, 'viz'))
      .map((column) => [
        column.name,
        ...column.field.values.map((value) => joined(column.show(value)).trim()),
      ]);
  }
  return columnsOf(panel, frames.map(quorate.withGaps), context)
    .filter(
      (column) =>
        column.field.type === 'number' && column.field.values.length > 0 && !isHidden(column, 'legend'),
    )
    .map((column) => [column.name, ...calcsOf(panel).map((id) => joined(calculated(column, id)))]);
}

/** Returns a function that fills in the variables of fields. In Grafana, the application provides it. */
const replacerOf = (interpolate) => (template, scoped) => {
  const { field, frame, data, rowIndex } = scoped?.__dataContext?.value ?? {};
  const lookUp = (path) => {
    const [, kind, key] = /^(__field\.labels|__data\.fields)[.[]"?(.+?)"?\]?$/.exec(path) ?? [];
    if (kind === '__field.labels') return field.labels?.[key] ?? '';
    if (kind)
      return (
        grafana.getFieldDisplayValuesProxy({ frame, rowIndex: rowIndex ?? 0, timeZone: 'utc' })[key] ?? ''
      );
    if (path === '__field.name') return field.name;
    if (path === '__field.labels') return grafana.formatLabels(field.labels, '', true);
    return path === '__series.name'
      ? grafana.getFrameDisplayName(frame)
      : grafana.getFieldDisplayName(field, frame, data);
  };
  return interpolate(
    field
      ? template.replace(/\$\{(__(?:field|series|data)[^}:]*)[^}]*\}/g, (_, path) => lookUp(path))
      : template,
  );
};

/**
 * Times are compared only to the second, because Grafana adds milliseconds if a column spans less than a
 * minute.
 */
const cellOf = (field, value) => {
  const text = grafana.formattedValueToString(field.display(value)).trim();
  return field.type === 'time' ? text.replace(/\.000$/, '') : text;
};

/** A legend writes counts without the unit, and a relative difference in percent. */
function figureOf(field, id) {
  const { id: known } = grafana.fieldReducers.get(id);
  const unit = known === 'diffperc' ? 'percent' : /^count$|Count$/.test(known) ? 'none' : undefined;
  const display = unit
    ? grafana.getDisplayProcessor({ field: { ...field, config: { ...field.config, unit } }, theme })
    : field.display;
  return grafana.formattedValueToString(display(grafana.reduceField({ field, reducers: [id] })[known]));
}

function figuresOf({ options, fieldConfig }, data, replaceVariables) {
  const { calcs = ['lastNotNull'], column, ...rest } = options?.reduceOptions ?? {};
  const reduceOptions = {
    ...rest,
    calcs: calcs.map((id) => grafana.fieldReducers.get(id).id),
    fields: column ? `/^${column}$/` : rest.fields,
  };
  const config = { defaults: {}, overrides: [], ...fieldConfig };
  return grafana
    .getFieldDisplayValues({
      data,
      reduceOptions,
      fieldConfig: config,
      replaceVariables,
      theme,
      timeZone: 'utc',
    })
    .filter(({ view, field }) => view && !field.custom?.hideFrom?.viz)
    .map(({ name, display }) => [
      calcs.length > 1 && name ? `${grafana.fieldReducers.get(name).name} ${display.title}` : display.title,
      grafana.formattedValueToString(display),
    ]);
}

export async function theirTexts(panel, given, interpolate, schemaVersion) {
  const filled = JSON.stringify(panel.transformations ?? []).replace(/\$\{?\w+(:\w+)?\}?/g, (variable) =>
    JSON.stringify(interpolate(variable)).slice(1, -1),
  );
  const steps = JSON.parse(filled)
    .filter(({ topic = 'series' }) => topic === 'series')
    .flatMap((step) => (step.id === 'labelsToFields' && schemaVersion < 31 ? [step, { id: 'merge' }] : step));
  const replaceVariables = replacerOf(interpolate);
  const data = configured(await transformed(given, steps), panel.fieldConfig, replaceVariables);
  if (FIGURES.includes(panel.type)) return figuresOf(panel, data, replaceVariables);
  const isTable = TABLES.includes(panel.type);
  const frames = isTable ? data : data.map((frame) => grafana.applyNullInsertThreshold({ frame }));
  return frames.flatMap((frame) =>
    frame.fields
      .filter(({ type, values, config: { custom } }) => {
        const isShown = isTable
          ? !custom?.hidden && !custom?.hideFrom?.viz
          : type === 'number' && !custom?.hideFrom?.legend;
        return isShown && values.length > 0;
      })
      .map((field) => [
        grafana.getFieldDisplayName(field, frame, frames),
        ...(isTable
          ? Array.from(field.values, (value) => cellOf(field, value))
          : calcsOf(panel).map((id) => figureOf(field, id))),
      ]),
  );
}
