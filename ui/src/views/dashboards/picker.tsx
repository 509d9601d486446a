// The controls that select the values of a dashboard's variables.

import { useId, useLayoutEffect, useMemo, useRef, useState } from 'preact/hooks';
import { ALL, type Option } from '../../dashboard/interpolate';
import { text } from '../../dashboard/read';
import { urlValuesOf, type Variable } from '../../dashboard/variables';
import { count } from '../../units';
import { AdHocFilters } from './ad_hoc';
import { Glyph, Popup } from './parts';

/** More options would make typing slow. The search finds the others. */
const MAX_LISTED = 200;

interface PickerProps {
  variable: Variable;
  onChoice: (values: string[]) => void;
}

function Options({ variable, onChoice, close }: PickerProps & { close: () => void }) {
  const { multi, includeAll, label } = variable.definition;
  const id = useId();
  const field = useRef<HTMLInputElement>(null);
  const [search, setSearch] = useState('');
  const [chosen, setChosen] = useState(() => urlValuesOf(variable));
  const all = useMemo(() => {
    const { options, selected, isAll } = variable;
    // A selected value is moved to the top if it might otherwise be cut off the list.
    const inSight = new Set(options.slice(0, MAX_LISTED / 2));
    const first = new Set(isAll ? [] : selected.filter((option) => option.value && !inSight.has(option)));
    const rest = options.filter((option) => !first.has(option));
    return [...(includeAll ? [{ text: 'All', value: ALL }] : []), ...first, ...rest];
  }, []);
  const found = all.filter((option) => option.text.toLowerCase().includes(search.trim().toLowerCase()));
  const typed = search.trim();
  const isNew =
    typed &&
    variable.definition.json['allowCustomValue'] !== false &&
    !all.some(({ text, value }) => [text, value].includes(typed));
  const listed = [
    ...found.slice(0, MAX_LISTED),
    ...(isNew ? [{ text: `Use “${typed}”`, value: typed }] : []),
  ];
  const [active, setActive] = useState(() =>
    Math.max(
      0,
      listed.findIndex(({ value }) => value === chosen[0]),
    ),
  );
  useLayoutEffect(() => field.current?.focus(), []);
  useLayoutEffect(
    () => document.getElementById(`${id}-${active}`)?.scrollIntoView({ block: 'nearest' }),
    [active, search],
  );
  const choose = ({ value }: Option) => {
    const others = chosen.filter((other) => other !== value && other !== ALL && other !== '');
    const toggledValues = chosen.includes(value) ? others : [...others, value];
    const values = multi && value !== ALL ? toggledValues : [value];
    setChosen(values);
    // While nothing is selected, the panels keep the last selection.
    if (values.length > 0) onChoice(values);
    if (!multi) close();
  };
  const keys = (event: KeyboardEvent) => {
    const step = { ArrowDown: 1, ArrowUp: -1 }[event.key];
    const option = listed[active];
    if (step) setActive(Math.max(0, Math.min(listed.length - 1, active + step)));
    else if (event.key === 'Enter' && option) choose(option);
    else return;
    event.preventDefault();
  };
  return (
    <>
      <input
        ref={field}
        role="combobox"
        placeholder="Search"
        aria-label={`Search ${label}`}
        aria-expanded
        aria-controls={id}
        aria-activedescendant={listed[active] && `${id}-${active}`}
        value={search}
        onInput={(event) => {
          setSearch(event.currentTarget.value);
          setActive(0);
        }}
        onKeyDown={keys}
      />
      <div
        id={id}
        role="listbox"
        aria-label={label}
        aria-multiselectable={multi}
        hidden={listed.length === 0}
      >
        {listed.map((option, index) => (
          // biome-ignore lint/a11y/useKeyWithClickEvents: the search field handles the keys
          // biome-ignore lint/a11y/useFocusableInteractive: the search field keeps the focus
          <div
            key={option.value}
            id={`${id}-${index}`}
            role="option"
            class={index === active ? 'is-active' : undefined}
            aria-selected={chosen.includes(option.value)}
            onMouseDown={(event) => event.preventDefault()}
            onClick={() => {
              setActive(index);
              choose(option);
            }}
          >
            {option.text || '(empty)'}
          </div>
        ))}
      </div>
      <p class="faint" role="status">
        {found.length === 0 && 'No values.'}
        {found.length > MAX_LISTED && `${count(found.length - MAX_LISTED)} more. Type to find them.`}
      </p>
    </>
  );
}

function TextBox({ variable, onChoice }: PickerProps) {
  const value = variable.selected[0]?.value ?? '';
  return (
    <label class="dash-textbox" title={text(variable.definition.json['description'])}>
      <bdi class="faint">{variable.definition.label}</bdi>
      <input key={value} defaultValue={value} onChange={(event) => onChoice([event.currentTarget.value])} />
    </label>
  );
}

function Switch({ variable: { definition, options, selected }, onChoice }: PickerProps) {
  const isOn = selected[0]?.value === options[0]?.value;
  return (
    <label class="toggle" title={text(definition.json['description'])}>
      <input type="checkbox" checked={isOn} onChange={() => onChoice([options[Number(isOn)]?.value ?? ''])} />
      <bdi>{definition.label}</bdi>
    </label>
  );
}

export function Picker({ variable, onChoice }: PickerProps) {
  const { definition, selected, isAll } = variable;
  if (definition.type === 'textbox') return <TextBox {...{ variable, onChoice }} />;
  if (definition.type === 'switch') return <Switch {...{ variable, onChoice }} />;
  if (definition.type === 'adhoc') return <AdHocFilters {...{ variable, onChoice }} />;
  const first = selected.slice(0, 3).map((option) => option.text);
  const button = (
    <>
      <bdi class="faint" title={text(definition.json['description'])}>
        {definition.label}
      </bdi>{' '}
      <bdi>{isAll ? 'All' : first.join(', ')}</bdi>
      {!isAll && selected.length > first.length && ` +${count(selected.length - first.length)}`}
      <Glyph name="down" />
    </>
  );
  return (
    <Popup button={button} class="dash-picker">
      {(close) => <Options {...{ variable, onChoice, close }} />}
    </Popup>
  );
}
