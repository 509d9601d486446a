// Loads Grafana's packages, and fills the registries that Grafana's application would fill at startup.

import { createRequire } from 'node:module';

// The package is loaded as CommonJS, because its ES modules need a bundler.
export const grafana = createRequire(import.meta.url)('@grafana/data');

// Grafana's code for transformations and dates expects these browser globals.
globalThis.window = {};
globalThis.navigator ??= { languages: ['en-US'], language: 'en-US' };
grafana.setTimeZoneResolver(() => 'utc');

const TRANSFORMERS = new Map(Object.values(grafana.standardTransformers).map((each) => [each.id, each]));
grafana.standardTransformersRegistry.setInit(() =>
  Array.from(TRANSFORMERS.values(), (each) => ({ ...each, transformation: () => each })),
);

/**
 * Returns whether the packages have this transformation. Some transformations exist only in Grafana's
 * application, which isn't published as a package.
 */
export const hasTransformation = (id) => grafana.standardTransformersRegistry.getIfExists(id) !== undefined;

/** Runs Grafana's transformations. They modify their options and their frames, so they are given copies. */
export const transformed = (frames, steps) =>
  new Promise((next, error) =>
    grafana.transformDataFrame(structuredClone(steps), structuredClone(frames)).subscribe({ next, error }),
  );

const isNumber = ({ type }) => type === 'number';
const property = (id, process, shouldApply = () => true) => ({ id, path: id, process, shouldApply });
const custom = (path) => ({
  ...property(`custom.${path}`, grafana.identityOverrideProcessor),
  path,
  isCustom: true,
});

/** Makes the first threshold start at minus infinity, as Grafana's application does when it loads a file. */
const thresholdsOf = (given) =>
  given && {
    ...given,
    steps: given.steps?.map((step, at) => (at === 0 ? { ...step, value: -Infinity } : step)),
  };

/** The standard options of fields, and the fields to which the application applies their defaults. */
const fieldConfigRegistry = new grafana.FieldConfigOptionsRegistry(() => [
  ...['unit', 'noValue'].map((id) => property(id, grafana.stringOverrideProcessor)),
  ...['min', 'max', 'decimals'].map((id) => property(id, grafana.numberOverrideProcessor, isNumber)),
  ...['color', 'fieldMinMax', 'nullValueMode'].map((id) => property(id, grafana.identityOverrideProcessor)),
  {
    ...property('displayName', grafana.displayNameOverrideProcessor),
    settings: { expandTemplateVars: true },
  },
  property('thresholds', thresholdsOf),
  property('mappings', grafana.valueMappingsOverrideProcessor, ({ type }) => type !== 'time'),
  ...['hidden', 'hideFrom', 'hideFrom.viz', 'hideFrom.legend'].map(custom),
]);

export const theme = grafana.createTheme();

/** Applies a panel's defaults and overrides to the frames, which gives each field a function `display`. */
export const configured = (data, { defaults = {}, overrides = [] } = {}, replaceVariables = (text) => text) =>
  grafana.applyFieldOverrides({
    data,
    fieldConfig: structuredClone({ defaults, overrides }),
    fieldConfigRegistry,
    replaceVariables,
    theme,
    timeZone: 'utc',
  });

/** Converts one of our frames into a Grafana data frame. */
export const dataFrameOf = ({ refId, name, fields }) => ({
  refId,
  name,
  length: fields[0]?.values.length ?? 0,
  fields: fields.map(({ name, type, values, labels, displayName }) => ({
    name,
    type,
    labels,
    values: [...values],
    config: displayName ? { displayNameFromDS: displayName } : {},
  })),
});
