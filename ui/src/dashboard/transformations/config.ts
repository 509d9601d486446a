// The transformations that take the settings of fields, such as a maximum or a threshold, from the data.

import { type Field, type Frame, type Json, nameOf, type Value } from '../frame';
import { matcherOf } from '../panels/overrides';
import { isObject, number, object, objects, text } from '../read';
import { reduce } from '../reducers';
import { renamed, rowsOf } from './columns';
import { checkMade } from './reshape';

/** What a field of the data is used for. */
interface Source {
  field: Field;
  name: string;
  /** The field's `handlerKey`, or an empty string if the field is not used. */
  use: string;
  /** The step's entry for the field, if it has one. */
  mapping: Json | undefined;
}

/** A field that has one of these names needs no mapping. */
const AUTOMATIC = ['min', 'max', 'unit', 'decimals', 'color', 'threshold1'];

function sourcesOf(frame: Frame, options: Json): Source[] {
  const mappings = new Map(
    objects(options['mappings'])
      .reverse()
      .map((each) => [each['fieldName'], each]),
  );
  const frames = [frame];
  return frame.fields.map((field) => {
    const name = nameOf(field, frame, frames);
    const mapping = mappings.get(name);
    const use = mapping ? text(mapping['handlerKey']) : AUTOMATIC.find((key) => key === name.toLowerCase());
    return { field, name, use: use ?? '', mapping };
  });
}

/** Reads a setting from each source with `read`, and returns a function that gives a field these settings. */
function configurerOf(sources: Source[], read: (source: Source) => Value, more: Json = {}) {
  const config: Record<string, unknown> = { ...more };
  const steps: Json[] = [];
  let name = '';
  for (const source of sources) {
    const { use, mapping } = source;
    const value = use ? read(source) : null;
    if (value === null) continue;
    const size = number(value);
    if (use === 'displayName') name = String(value);
    else if (use === 'unit') config[use] = String(value);
    else if (use === 'color') config[use] = { mode: 'fixed', fixedColor: value };
    else if (size === undefined) continue;
    else if (use === 'min' || use === 'max' || use === 'decimals') config[use] = size;
    else if (use === 'threshold1') {
      const { color = 'red' } = object(object(mapping?.['handlerArguments'])['threshold']);
      steps.push({ value: size, color });
      config['thresholds'] = { steps };
    }
  }
  return (field: Field): Field => ({
    ...(name ? renamed(field, name) : field),
    config: { ...field.config, ...config },
  });
}

/** Builds one value mapping from each row of the sources. */
function valueMappingsOf(sources: Source[]): Json {
  const [values, texts, colours] = ['value', 'text', 'color'].map(
    (part) => sources.find(({ use }) => use === `mappings.${part}`)?.field.values,
  );
  if (!values) return {};
  const results = values.map((value, row) => [
    value,
    { text: texts?.[row]?.toString(), color: colours?.[row] },
  ]);
  return { mappings: [{ type: 'value', options: Object.fromEntries(results) }] };
}

/**
 * Uses the first result of one query to configure the fields of the other results. That result is then no
 * longer shown.
 */
export function configFromData(frames: Frame[], options: Json): Frame[] {
  const settings = frames.find(({ refId }) => refId === text(options['configRefId'], 'config'));
  if (!settings) return frames;
  const sources = sourcesOf(settings, options);
  const read = ({ field, mapping }: Source) =>
    reduce(text(mapping?.['reducerId']) || 'lastNotNull', field.values);
  const configured = configurerOf(sources, read, valueMappingsOf(sources));
  const matches = matcherOf(isObject(options['applyTo']) ? options['applyTo'] : { id: 'numeric' }, String);
  return frames
    .filter((frame) => frame !== settings || frames.length === 1)
    .map((frame) => ({
      ...frame,
      fields: frame.fields.map((field) =>
        matches(field, frame, nameOf(field, frame, frames)) ? configured(field) : field,
      ),
    }));
}

/**
 * Turns each row into a field. One column gives the field's name, another gives its value, and the remaining
 * columns give its settings or labels.
 */
export function rowsToFields(frames: Frame[], options: Json): Frame[] {
  return frames.map((frame) => {
    const sources = sourcesOf(frame, options);
    const sourceOf = (key: string, type: Field['type']) =>
      objects(options['mappings']).some(({ handlerKey }) => handlerKey === key)
        ? sources.find(({ use }) => use === key)
        : sources.find(({ field, use, mapping }) => field.type === type && !use && !mapping);
    const [names, values] = [sourceOf('field.name', 'string'), sourceOf('field.value', 'number')];
    if (!names || !values) return frame;
    const labelling = sources.filter(
      (source) => source !== names && source !== values && ['', 'field.label'].includes(source.use),
    );
    checkMade(names.field.values.length, 'fields');
    const fields = rowsOf(frame).map((row) => {
      const read = ({ field }: Source) => field.values[row] ?? null;
      const labels = labelling
        .filter((source) => read(source) !== null)
        .map((source) => [source.name, String(read(source))]);
      return configurerOf(
        sources,
        read,
      )({
        name: String(read(names)),
        type: values.field.type,
        values: [read(values)],
        labels: { ...names.field.labels, ...Object.fromEntries(labels) },
      });
    });
    return { refId: '', fields };
  });
}
