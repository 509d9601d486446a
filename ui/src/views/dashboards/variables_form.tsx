// The form for the variables of a dashboard.

import { withValue } from '../../dashboard/edit';
import { parseFilter } from '../../dashboard/filters';
import type { Json } from '../../dashboard/frame';
import { object, objects, text } from '../../dashboard/read';
import { withFormerName } from '../../dashboard/rename';
import { isVariableForLoki, referenceTo, sourcesOf } from '../../dashboard/sources';
import { queryOf, urlValuesOf, type Variable } from '../../dashboard/variables';
import { choicesOf, Fields, type FormProps, Items, type Setting } from './form';

const COMMON: Setting[] = [
  { label: 'Name', path: 'name', required: true },
  { label: 'Label', path: 'label' },
  {
    label: 'Type',
    path: 'type',
    usual: 'query',
    choices: {
      query: 'Query',
      custom: 'List of values',
      interval: 'Interval',
      textbox: 'Text box',
      constant: 'Constant',
      switch: 'Switch',
      adhoc: 'Ad hoc filters',
    },
  },
  { label: 'Control', path: 'hide', kind: 'number', usual: 0, choices: { 0: 'Shown', 2: 'Hidden' } },
];
const LANGUAGE: Setting = {
  label: 'Language',
  path: 'language',
  choices: { prometheus: 'PromQL', loki: 'LogQL' },
};
const SELECTION: Setting[] = [
  { label: 'Several values', path: 'multi', kind: 'switch' },
  { label: 'Offer All', path: 'includeAll', kind: 'switch' },
  { label: 'Value of All', path: 'allValue', placeholder: 'all values' },
];
const BY_TYPE: Record<string, Setting[]> = {
  query: [
    LANGUAGE,
    { label: 'Query', path: 'query', isWide: true, placeholder: 'label_values(up, instance)' },
    { label: 'Regular expression', path: 'regex', placeholder: '/(.*):9100/' },
    {
      label: 'Order',
      path: 'sort',
      kind: 'number',
      usual: 0,
      choices: { 0: 'As found', 1: 'Alphabetical', 3: 'Numerical', 7: 'Natural' },
    },
    ...SELECTION,
  ],
  custom: [{ label: 'Values', path: 'query', isWide: true, placeholder: 'a, b, text : value' }, ...SELECTION],
  interval: [
    { label: 'Values', path: 'query', placeholder: '1m, 10m, 1h' },
    { label: 'Offer auto', path: 'auto', kind: 'switch' },
  ],
  textbox: [{ label: 'Default value', path: 'query' }],
  constant: [{ label: 'Value', path: 'query' }],
  adhoc: [LANGUAGE],
};

const TYPES_WITH_ONE_VALUE = ['textbox', 'constant'];

const variablesOf = (dashboard: Json) => objects(object(dashboard['templating'])['list']);

const withVariables = (dashboard: Json, list: Json[]) => withValue(dashboard, ['templating', 'list'], list);

/** The variables that a panel or a row can be repeated for. */
export const repeatChoices = (dashboard: Json) => ({
  '': 'Nothing',
  ...choicesOf(
    ...variablesOf(dashboard).flatMap(({ name, type = 'query' }) =>
      type === 'query' || type === 'custom' ? text(name) : [],
    ),
  ),
});

/** Throws unless every variable can be referred to. */
export function checkNames(dashboard: Json) {
  const names = variablesOf(dashboard).map(({ name }) => text(name));
  const wrong = names.find((name, at) => !/^(?!__)\w+$/.test(name) || names.indexOf(name) !== at);
  if (wrong !== undefined)
    throw new Error(
      `“${wrong}” can’t be the name of a variable. Use letters, digits and _, don’t begin with __, and use each name once.`,
    );
}

/** Makes the current selection of each variable its default. */
export function withCurrentValues(dashboard: Json, variables: Variable[]): Json {
  const current = (json: Json) => {
    const variable = variables.find(
      ({ definition }) => definition.name === json['name'] && !definition.hidden,
    );
    if (!variable) return json;
    const values = urlValuesOf(variable);
    if (json['type'] === 'adhoc')
      return {
        ...json,
        filters: values.map(parseFilter).map((filter) => ({ ...filter, value: filter.values[0] })),
      };
    const value = variable.definition.multi ? values : values[0];
    return { ...json, current: { text: value, value } };
  };
  return variables.length > 0 ? withVariables(dashboard, variablesOf(dashboard).map(current)) : dashboard;
}

export function VariablesForm({ json: dashboard, onChange }: FormProps) {
  const sources = sourcesOf(dashboard);
  const create = () => ({
    name: '',
    type: 'query',
    datasource: referenceTo('prometheus', sources),
    query: '',
    refresh: 2,
  });
  const fields = (json: Json, change: FormProps['onChange']) => {
    const language = isVariableForLoki(json, sources) ? 'loki' : 'prometheus';
    const query = queryOf(json['query'], language);
    const set = ({ language: chosen, ...edited }: Json) => {
      const changed = withFormerName(edited, json);
      const isSameType = changed['type'] === json['type'];
      const isSame = chosen === language && changed['query'] === query && isSameType;
      // Drop the `options` and `definition` that Grafana saved for the old query, because they would
      // contradict the new query.
      const { options: _, definition: __, current, ...rest } = changed;
      // A saved selection is kept, because it may still be among the new values. For a text box or a
      // constant, the saved value is dropped, because it would hide the new default.
      const selection = isSameType &&
        !TYPES_WITH_ONE_VALUE.includes(text(json['type'])) &&
        current && { current };
      const kept = isSame
        ? { ...changed, query: json['query'] }
        : { ...rest, ...(selection || {}), query: changed['query'] ?? '' };
      change(
        chosen === language
          ? kept
          : { ...kept, datasource: referenceTo(chosen === 'loki' ? 'loki' : 'prometheus', sources) },
      );
    };
    const form = { json: { ...json, language, query }, onChange: set };
    const type = text(json['type'], 'query');
    return (
      <>
        <Fields settings={COMMON} {...form} />
        {Object.hasOwn(BY_TYPE, type) && <Fields settings={BY_TYPE[type] ?? []} {...form} />}
      </>
    );
  };
  return (
    <Items<Json>
      name="variable"
      items={variablesOf(dashboard)}
      onChange={(list) => onChange(withVariables(dashboard, list))}
      create={create}
    >
      {fields}
    </Items>
  );
}
