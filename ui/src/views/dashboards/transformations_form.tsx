// The forms of the common transformations.

import type { ComponentChildren } from 'preact';
import { Notes } from '../../components';
import { withValue } from '../../dashboard/edit';
import type { Json } from '../../dashboard/frame';
import { list, number, object, objects, text } from '../../dashboard/read';
import { CALCULATIONS } from './field_settings';
import { SelectField, SwitchField, TextField } from './fields';
import { choicesOf, Fields, type FormProps, Items, type Setting } from './form';

/** `json` has the options of a step, and `names` are those of the fields that reach it. */
type OptionsProps = FormProps & { names: string[] };

interface Kind {
  title: string;
  /** The options of a new step. */
  options?: Json;
  form?: (props: OptionsProps) => ComponentChildren;
}

const field = (label: string, path: string, suggestions: string[]): Setting => ({ label, path, suggestions });

const plain =
  (settingsOf: (names: string[]) => Setting[]) =>
  ({ names, ...form }: OptionsProps) => <Fields settings={settingsOf(names)} {...form} />;

function organize({ json, onChange, names }: OptionsProps) {
  const [hidden, renamed] = [object(json['excludeByName']), object(json['renameByName'])];
  return names.map((name) => (
    <div key={name} class="dash-line">
      <TextField
        label={`New name of ${name}`}
        value={text(renamed[name])}
        onInput={(typed) => onChange(withValue(json, ['renameByName', name], typed || undefined))}
      />
      <SwitchField
        label={`Hide ${name}`}
        isOn={hidden[name] === true}
        onInput={(isOn) => onChange(withValue(json, ['excludeByName', name], isOn || undefined))}
      />
    </div>
  ));
}

function groupBy({ json, onChange, names }: OptionsProps) {
  const options = Object.entries({ '': 'Leave out', groupby: 'Group by it', ...CALCULATIONS });
  const settingOf = (chosen: string) =>
    chosen === 'groupby'
      ? { operation: chosen, aggregations: [] }
      : chosen
        ? { operation: 'aggregate', aggregations: [chosen] }
        : undefined;
  return (
    <div class="dash-fields">
      {names.map((name) => {
        const { operation, aggregations } = object(object(json['fields'])[name]);
        const value = operation === 'aggregate' ? list(aggregations).join(', ') : text(operation);
        return (
          <SelectField
            key={name}
            label={name}
            {...{ options, value }}
            onInput={(chosen) => onChange(withValue(json, ['fields', name], settingOf(chosen)))}
          />
        );
      })}
    </div>
  );
}

function filterByValue({ json, onChange, names }: OptionsProps) {
  const conditions = {
    equal: 'is',
    notEqual: 'is not',
    greater: 'is above',
    lower: 'is below',
    regex: 'matches',
    substring: 'contains',
    isNull: 'is missing',
    isNotNull: 'is present',
  };
  const condition = [
    field('Field', 'fieldName', names),
    { label: 'Condition', path: 'config.id', choices: conditions },
    { label: 'Value', path: 'config.options.value' },
  ];
  const settings: Setting[] = [
    { label: 'Rows', path: 'type', usual: 'include', choices: { include: 'Keep', exclude: 'Remove' } },
    {
      label: 'If they meet',
      path: 'match',
      usual: 'any',
      choices: { any: 'Any condition', all: 'All conditions' },
    },
  ];
  const create = () => ({ fieldName: names.at(-1), config: { id: 'equal', options: { value: '' } } });
  return (
    <>
      <Fields {...{ settings, json, onChange }} />
      <Items<Json>
        name="condition"
        items={objects(json['filters'])}
        onChange={(filters) => onChange({ ...json, filters })}
        create={create}
      >
        {(filter, change) => <Fields settings={condition} json={filter} onChange={change} />}
      </Items>
    </>
  );
}

function sortBy({ json, onChange, names }: OptionsProps) {
  const settings: Setting[] = [
    field('Field', 'field', names),
    { label: 'Descending', path: 'desc', kind: 'switch' },
  ];
  return (
    <Fields
      settings={settings}
      json={objects(json['sort'])[0] ?? {}}
      onChange={(sort) => onChange({ ...json, sort: [sort] })}
    />
  );
}

/**
 * Returns the form for a binary calculation. There is no form if an operand is an object, as in newer files,
 * because the form would replace the object by a name.
 */
function calculateField({ json, onChange, names }: OptionsProps) {
  const { left = '', right = '' } = object(json['binary']);
  if (json['mode'] !== 'binary' || typeof left !== 'string' || typeof right !== 'string') return undefined;
  const settings: Setting[] = [
    field('Field or number', 'binary.left', names),
    { label: 'Operator', path: 'binary.operator', usual: '+', choices: choicesOf('+', '-', '*', '/') },
    field('Second field or number', 'binary.right', names),
    { label: 'Name of the result', path: 'alias' },
    { label: 'Remove the other fields', path: 'replaceFields', kind: 'switch' },
  ];
  const isKnown = (operand: string) =>
    !operand || names.includes(operand) || number(operand) !== undefined || operand.includes('$');
  const unknown = names.length > 0 ? [...new Set([left, right])].filter((operand) => !isKnown(operand)) : [];
  return (
    <>
      <Fields {...{ settings, json, onChange }} />
      <Notes notes={unknown.map((name) => `There is no field “${name}”, so nothing is calculated.`)} />
    </>
  );
}

const KINDS = new Map<string, Kind>(
  Object.entries({
    organize: { title: 'Hide and rename fields', form: organize },
    merge: { title: 'Merge tables' },
    joinByField: {
      title: 'Join by a field',
      form: plain((names) => [
        field('Field', 'byField', names),
        {
          label: 'Rows',
          path: 'mode',
          usual: 'outer',
          choices: { outer: 'Of any result', inner: 'Of all results' },
        },
      ]),
    },
    reduce: {
      title: 'One row for each series',
      options: { reducers: ['lastNotNull'] },
      form: plain(() => [{ label: 'Calculations', path: 'reducers', kind: 'words', choices: CALCULATIONS }]),
    },
    groupBy: { title: 'Group rows', options: { fields: {} }, form: groupBy },
    filterByValue: {
      title: 'Filter rows',
      options: { type: 'include', match: 'any', filters: [] },
      form: filterByValue,
    },
    sortBy: { title: 'Sort rows', form: sortBy },
    limit: {
      title: 'Limit rows',
      options: { limitField: 10 },
      form: plain(() => [{ label: 'Rows', path: 'limitField', kind: 'number' }]),
    },
    calculateField: {
      title: 'Calculate a field',
      options: { mode: 'binary', binary: { operator: '+' } },
      form: calculateField,
    },
    renameByRegex: {
      title: 'Rename by a regular expression',
      options: { regex: '(.*)', renamePattern: '$1' },
      form: plain(() => [
        { label: 'Regular expression', path: 'regex', usual: '(.*)' },
        { label: 'Replacement', path: 'renamePattern', usual: '$1' },
      ]),
    },
    labelsToFields: { title: 'Labels to fields' },
    transpose: { title: 'Swap rows and columns' },
  } satisfies Record<string, Kind>),
);

/** `namesBefore` gives the names of the fields that reach the step at an index. */
export function Transformations({
  json: panel,
  onChange,
  namesBefore,
}: FormProps & { namesBefore: (index: number) => string[] }) {
  const titles = [...KINDS].map(([id, { title }]): [string, string] => [id, title]);
  const stepOf = (id: string) => ({ id, options: KINDS.get(id)?.options ?? {} });
  return (
    <Items<Json>
      name="transformation"
      items={objects(panel['transformations'])}
      onChange={(transformations) => onChange({ ...panel, transformations })}
      create={() => stepOf('organize')}
    >
      {(step, change, index) => {
        const kind = KINDS.get(text(step['id']));
        const form = kind?.form?.({
          json: object(step['options']),
          onChange: (options) => change({ ...step, options }),
          names: namesBefore(index),
        });
        return (
          <>
            <div class="dash-line">
              <SelectField
                label="Transformation"
                options={titles}
                value={text(step['id'])}
                onInput={(id) => change(stepOf(id))}
              />
              <SwitchField
                label="Off"
                isOn={step['disabled'] === true}
                onInput={(isOff) => change(withValue(step, ['disabled'], isOff || undefined))}
              />
            </div>
            {form ?? ((!kind || kind.form) && <p class="faint">Change its options in the JSON.</p>)}
          </>
        );
      }}
    </Items>
  );
}
