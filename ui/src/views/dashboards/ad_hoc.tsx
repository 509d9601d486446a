// The control of an ad hoc variable: its filters, and a form that adds one.

import { useState } from 'preact/hooks';
import { ErrorMessage, Icon } from '../../components';
import { filterText, OPERATORS, parseFilter } from '../../dashboard/filters';
import { lokiValues, variableValues } from '../../dashboard/requests';
import { urlValuesOf, type Variable } from '../../dashboard/variables';
import { useRequest } from '../../query';
import { useTimeRange } from '../../time';
import { SelectField, TextField } from './fields';
import { Popup } from './parts';

interface FiltersProps {
  variable: Variable;
  onChoice: (values: string[]) => void;
}

function NewFilter({ variable, onChoice }: FiltersProps) {
  const span = useTimeRange();
  const [filter, setFilter] = useState({ key: '', operator: '=', value: '' });
  const lookUp = variable.adHoc?.isForLoki ? lokiValues : variableValues;
  const names = useRequest('names', (signal) => lookUp('label_names()', span, signal));
  const key = filter.key.trim();
  const values = useRequest(names.data?.includes(key) ? key : undefined, (signal) =>
    lookUp(`label_values(${key})`, span, signal),
  );
  const error = names.error ?? values.error;
  const add = (event: Event) => {
    event.preventDefault();
    onChoice([
      ...urlValuesOf(variable),
      filterText({ key, operator: filter.operator, values: [filter.value] }),
    ]);
  };
  const bound = (name: keyof typeof filter) => ({
    value: filter[name],
    onInput: (typed: string) => setFilter({ ...filter, [name]: typed }),
  });
  return (
    <form class="dash-form" onSubmit={add}>
      <TextField label="Label" required suggestions={names.data} {...bound('key')} />
      <SelectField
        label="Operator"
        options={OPERATORS.map((operator) => [operator, operator])}
        {...bound('operator')}
      />
      <TextField label="Value" suggestions={values.data} {...bound('value')} />
      {error && <ErrorMessage error={error} />}
      <button type="submit" class="main">
        Add the filter
      </button>
    </form>
  );
}

export function AdHocFilters({ variable, onChoice }: FiltersProps) {
  const chosen = urlValuesOf(variable);
  const button = (
    <>
      <Icon name="plus" />
      <bdi>{variable.definition.label}</bdi>
    </>
  );
  return (
    <>
      {[...new Set(chosen)].map((one) => {
        const { key, operator, values } = parseFilter(one);
        const words = `${key} ${operator} ${values.join(', ')}`;
        return (
          <button
            key={one}
            type="button"
            class="dash-filter"
            aria-label={`Remove the filter ${words}`}
            onClick={() => onChoice(chosen.filter((other) => other !== one))}
          >
            <bdi>{words}</bdi>
            <Icon name="close" />
          </button>
        );
      })}
      <Popup button={button}>
        {(close) => (
          <NewFilter
            variable={variable}
            onChoice={(values) => {
              close();
              onChoice(values);
            }}
          />
        )}
      </Popup>
    </>
  );
}
