// The forms for how a panel shows its data: its type, options, thresholds and overrides.

import { IconButton } from '../../components';
import { valueAt, withValue } from '../../dashboard/edit';
import type { Json } from '../../dashboard/frame';
import { DEFAULT_THRESHOLDS } from '../../dashboard/panels/fields';
import { queryTextOf, targetsOf } from '../../dashboard/queries';
import { number, object, objects, text } from '../../dashboard/read';
import { referenceTo, type Sources } from '../../dashboard/sources';
import { SUPPORTED } from '../../dashboard/supported';
import { COLOURS, fieldSettingsOf, ONLY_OVERRIDDEN, OPTIONS } from './field_settings';
import { NumberField, SelectField } from './fields';
import { Fields, type FormProps, Items, type Setting } from './form';

const DEFAULTS = ['fieldConfig', 'defaults'];
const STEPS = [...DEFAULTS, 'thresholds', 'steps'];
const OVERRIDES = ['fieldConfig', 'overrides'];
const MATCHERS = {
  byName: 'With the name',
  byRegexp: 'With a name that matches',
  byFrameRefID: 'Of the query',
  byType: 'Of the type',
};

/** The form for the object at a path of a panel. */
const formAt = ({ json, onChange }: FormProps, path: string[]): FormProps => ({
  json: object(valueAt(json, path)),
  onChange: (changed) => onChange(withValue(json, path, changed)),
});

function Thresholds({ json: panel, onChange }: FormProps) {
  const given = objects(valueAt(panel, STEPS));
  const steps =
    given.length > 0 ? given : DEFAULT_THRESHOLDS.steps.map((step): Json => ({ value: null, ...step }));
  const set = (changed: Json[], base = panel) => {
    const mode = [...DEFAULTS, 'thresholds', 'mode'];
    onChange(withValue(withValue(base, mode, valueAt(base, mode) ?? 'absolute'), STEPS, changed));
  };
  const change = (step: Json, changed?: Json) =>
    set(steps.flatMap((other) => (other !== step ? [other] : changed ? [{ ...step, ...changed }] : [])));
  const add = () => {
    const style = [...DEFAULTS, 'custom', 'thresholdsStyle', 'mode'];
    // A time series draws its thresholds only if its settings ask for that, so adding a threshold turns them
    // on.
    const isOff = panel['type'] === 'timeseries' && (valueAt(panel, style) ?? 'off') === 'off';
    const value = (number(steps.at(-1)?.['value']) ?? 70) + 10;
    set([...steps, { color: 'red', value }], isOff ? withValue(panel, style, 'line') : panel);
  };
  return (
    <fieldset>
      <legend>Thresholds</legend>
      {steps.map((step, index) => (
        // The inputs are mounted again when a threshold is added or removed, so that they show the new
        // values.
        <div class="dash-line" key={`${index} of ${steps.length}`}>
          {index > 0 && (
            <NumberField
              label="From"
              value={step['value']}
              onInput={(value) => change(step, { value: value ?? 0 })}
            />
          )}
          <SelectField
            label={index > 0 ? 'Colour' : 'Base colour'}
            options={Object.entries(COLOURS)}
            value={text(step['color'])}
            onInput={(color) => change(step, { color })}
          />
          {index > 0 && (
            <IconButton icon="close" label={`Remove threshold ${index}`} onClick={() => change(step)} />
          )}
        </div>
      ))}
      <button type="button" onClick={add}>
        Add a threshold
      </button>
    </fieldset>
  );
}

/** Grafana expects the thresholds in ascending order, after the base. */
export function withSortedThresholds(panel: Json): Json {
  const [base, ...steps] = objects(valueAt(panel, STEPS));
  steps.sort((a, b) => (number(a['value']) ?? 0) - (number(b['value']) ?? 0));
  return base ? withValue(panel, STEPS, [base, ...steps]) : panel;
}

/**
 * Returns the id of the property that overrides a setting, and the setting with its path relative to that
 * property.
 */
function overriding(setting: Setting): [id: string, Setting] {
  const keys = setting.path.split('.');
  const id = keys
    .splice(0, keys[0] === 'custom' && keys[1] !== 'footer' ? 2 : keys[0] === 'color' ? 1 : 3)
    .join('.');
  return [id, { ...setting, path: ['value', ...keys].join('.') }];
}

/** The initial values of the override properties that need more keys than the one that the form edits. */
const BEGINNINGS = new Map<string, unknown>([
  ['color', { mode: 'fixed', fixedColor: 'red' }],
  ['custom.hideFrom', { viz: true, legend: false, tooltip: false }],
  ['custom.stacking', { mode: 'none', group: 'A' }],
]);

/** `names` are those of the fields that the panel has. */
export function Overrides({ json: panel, onChange, names }: FormProps & { names: string[] }) {
  const settings = new Map([...fieldSettingsOf(text(panel['type'])), ...ONLY_OVERRIDDEN].map(overriding));
  const ids = [...settings].map(([id, { label }]): [string, string] => [id, label]);
  const property = (json: Json, change: FormProps['onChange']) => {
    const setting = settings.get(text(json['id']));
    return (
      <div class="dash-line">
        <SelectField
          label="Setting"
          options={ids}
          value={text(json['id'])}
          onInput={(id) => change({ id, value: BEGINNINGS.get(id) })}
        />
        {setting ? (
          <Fields settings={[setting]} json={json} onChange={change} />
        ) : (
          <p class="faint">Change it in the JSON.</p>
        )}
      </div>
    );
  };
  const override = (json: Json, change: FormProps['onChange']) => {
    const id = text(object(json['matcher'])['id']);
    const suggestions =
      id === 'byName'
        ? names
        : id === 'byType'
          ? ['number', 'string', 'time']
          : id === 'byFrameRefID'
            ? targetsOf(panel).map(({ refId }) => text(refId))
            : [];
    const matcher: Setting[] = [
      { label: 'Fields', path: 'matcher.id', choices: MATCHERS },
      ...(Object.hasOwn(MATCHERS, id) ? [{ label: 'Match', path: 'matcher.options', suggestions }] : []),
    ];
    return (
      <>
        <Fields settings={matcher} json={json} onChange={change} />
        <Items<Json>
          name="setting"
          items={objects(json['properties'])}
          onChange={(properties) => change({ ...json, properties })}
          create={() => ({ id: 'unit' })}
        >
          {property}
        </Items>
      </>
    );
  };
  const create = () => ({
    matcher: { id: 'byName', options: names.at(-1) ?? '' },
    properties: [{ id: 'unit' }],
  });
  return (
    <Items<Json>
      name="override"
      items={objects(valueAt(panel, OVERRIDES))}
      onChange={(all) => onChange(withValue(panel, OVERRIDES, all))}
      create={create}
    >
      {override}
    </Items>
  );
}

/**
 * Changes the type of a panel. A panel that becomes a logs panel shows timestamps, and gets Loki as its data
 * source unless it already has a query.
 */
function withType(panel: Json, type: string, sources: Sources): Json {
  if (type !== 'logs') return { ...panel, type };
  const changed = { ...panel, type, options: { showTime: true, ...object(panel['options']) } };
  const targets = targetsOf(panel);
  if (targets.some((target) => queryTextOf(target).trim())) return changed;
  const datasource = referenceTo('loki', sources);
  return { ...changed, datasource, targets: targets.map(({ refId }) => ({ refId, datasource, expr: '' })) };
}

/** `repeats` are the variables that the panel can be repeated for. */
export function Settings({
  sources,
  repeats,
  ...form
}: FormProps & { sources: Sources; repeats: Record<string, string> }) {
  const { json: panel, onChange } = form;
  const type = text(panel['type']);
  const ofFields = fieldSettingsOf(type);
  const about: Setting[] = [
    { label: 'Title', path: 'title' },
    { label: 'Description', path: 'description' },
    ...(Object.keys(repeats).length > 1
      ? [{ label: 'Repeat for each value of', path: 'repeat', choices: repeats }]
      : []),
  ];
  return (
    <>
      <SelectField
        label="Type"
        options={Object.entries(SUPPORTED.panels)}
        value={type}
        onInput={(chosen) => onChange(withType(panel, chosen, sources))}
      />
      <Fields settings={about} {...form} />
      <Fields settings={ofFields} {...formAt(form, DEFAULTS)} />
      <Fields settings={OPTIONS.get(type) ?? []} {...formAt(form, ['options'])} />
      {ofFields.length > 0 && <Thresholds {...form} />}
    </>
  );
}
