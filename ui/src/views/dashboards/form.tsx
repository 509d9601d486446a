// Forms that are described by tables. Each field changes its own key of a file, and leaves the others alone.

import type { ComponentChildren } from 'preact';
import { useState } from 'preact/hooks';
import { IconButton } from '../../components';
import { valueAt, withValue } from '../../dashboard/edit';
import type { Json } from '../../dashboard/frame';
import { list, text } from '../../dashboard/read';
import { NumberField, SelectField, SwitchField, TextField } from './fields';

export interface Setting {
  label: string;
  /** The keys that lead to the setting's value, with dots between them. */
  path: string;
  /**
   * The type of the value. `words` is a list of texts, which the user separates with commas. A setting
   * without a kind or choices is a text.
   */
  kind?: 'number' | 'switch' | 'words';
  /** The text of each value to choose from. With `words`, several can be chosen. */
  choices?: Record<string, string>;
  /** The default, which applies while the key is absent. */
  usual?: unknown;
  placeholder?: string;
  required?: boolean;
  suggestions?: string[];
  /** Whether the input is wide enough for a long text, such as a query. */
  isWide?: boolean;
}

export interface FormProps {
  json: Json;
  onChange: (json: Json) => void;
}

export const choicesOf = (...names: string[]) => Object.fromEntries(names.map((name) => [name, name]));

/** An input for a list of words. The input keeps the typed text, because the list can't represent a trailing comma. */
function Words({
  label,
  placeholder,
  words,
  onInput,
}: Pick<Setting, 'label' | 'placeholder'> & { words: string[]; onInput: (words: string[]) => void }) {
  const [value, setValue] = useState(words.join(', '));
  const change = (typed: string) => {
    setValue(typed);
    onInput(
      typed
        .split(',')
        .map((word) => word.trim())
        .filter(Boolean),
    );
  };
  return <TextField {...{ label, placeholder, value }} onInput={change} />;
}

function Field({ json, onChange, setting }: FormProps & { setting: Setting }) {
  const { label, path, kind, choices, usual, ...input } = setting;
  const value = valueAt(json, path.split('.')) ?? usual;
  const set = (changed: unknown) => onChange(withValue(json, path.split('.'), changed));
  const words = list(value).map((word) => text(word));
  if (kind === 'switch') return <SwitchField label={label} isOn={value === true} onInput={set} />;
  if (kind === 'words' && choices) {
    // A word that isn't among the choices is offered too, so that it can be removed.
    const unknown = words.filter((word) => !Object.hasOwn(choices, word));
    return (
      <div class="dash-choices" role="group" aria-label={label}>
        <b>{label}</b>
        {Object.entries({ ...choices, ...choicesOf(...unknown) }).map(([word, name]) => (
          <SwitchField
            key={word}
            label={name}
            isOn={words.includes(word)}
            onInput={(isOn) => set(isOn ? [...words, word] : words.filter((other) => other !== word))}
          />
        ))}
      </div>
    );
  }
  if (kind === 'words') return <Words {...{ label, words, ...input }} onInput={set} />;
  if (choices)
    return (
      <SelectField
        label={label}
        options={Object.entries(choices)}
        value={typeof value === 'number' ? String(value) : text(value)}
        onInput={(chosen) => set(kind === 'number' ? Number(chosen) : chosen || undefined)}
      />
    );
  if (kind === 'number') return <NumberField {...{ label, value }} onInput={set} />;
  return (
    <TextField
      label={label}
      value={text(value)}
      onInput={(typed) => set(typed || (usual === undefined ? undefined : ''))}
      {...input}
    />
  );
}

export const Fields = ({ settings, ...form }: FormProps & { settings: Setting[] }) => (
  <div class="dash-fields">
    {settings.map((setting) => (
      <Field key={`${setting.path} ${setting.label}`} {...{ setting, ...form }} />
    ))}
  </div>
);

interface ItemsProps<T> {
  /** What one item is called, in lower case. */
  name: string;
  items: T[];
  onChange: (items: T[]) => void;
  /** Makes the item to add. */
  create: () => T;
  children: (item: T, onChange: (item: T) => void, index: number) => ComponentChildren;
}

/** A list whose items can be added, moved and removed. */
export function Items<T>({ name, items, onChange, create, children }: ItemsProps<T>) {
  // Some fields keep the text that was typed, so they are mounted again when an item moves.
  const [moves, setMoves] = useState(0);
  const rearrange = (changed: T[]) => {
    setMoves(moves + 1);
    onChange(changed);
  };
  const raise = (at: number) =>
    rearrange([...items.slice(0, at - 1), ...items.slice(at - 1, at + 1).reverse(), ...items.slice(at + 1)]);
  return (
    <>
      {items.map((item, at) => (
        <fieldset key={`${moves} ${at}`} class="dash-item" aria-label={`${name} ${at + 1}`}>
          <div>
            {children(
              item,
              (changed) => onChange(items.map((other, place) => (place === at ? changed : other))),
              at,
            )}
          </div>
          {at > 0 && <IconButton icon="up" label={`Move ${name} ${at + 1} up`} onClick={() => raise(at)} />}
          <IconButton
            icon="close"
            label={`Remove ${name} ${at + 1}`}
            onClick={() => rearrange(items.filter((_, place) => place !== at))}
          />
        </fieldset>
      ))}
      <button type="button" onClick={() => onChange([...items, create()])}>
        Add {/^[aeiou]/.test(name) ? 'an' : 'a'} {name}
      </button>
    </>
  );
}
