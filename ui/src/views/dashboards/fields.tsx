// The labelled inputs of the dashboards' forms.

import { useId, useRef } from 'preact/hooks';
import { number } from '../../dashboard/read';

interface FieldProps {
  label: string;
  value: string;
  onInput: (value: string) => void;
}

/** The maximum number of suggestions for an input. Browsers are slow to list more. */
const MAX_SUGGESTIONS = 500;

interface TextProps extends FieldProps {
  required?: boolean | undefined;
  placeholder?: string | undefined;
  suggestions?: string[] | undefined;
  isWide?: boolean | undefined;
}

export function TextField({ label, onInput, suggestions = [], isWide, ...input }: TextProps) {
  const id = useId();
  // A value with line breaks needs a textarea, because an input would drop them. The field stays a textarea
  // when the last line break is deleted, so that it keeps the focus.
  const hasLines = useRef(false);
  hasLines.current ||= /[\r\n]/.test(input.value);
  const typed = input.value.toLowerCase();
  const offered =
    suggestions.length > MAX_SUGGESTIONS
      ? suggestions.filter((one) => one.toLowerCase().includes(typed))
      : suggestions;
  if (hasLines.current)
    return (
      <label class="is-wide">
        {label}
        <textarea rows={3} {...input} onInput={(event) => onInput(event.currentTarget.value)} />
      </label>
    );
  return (
    <>
      <label class={isWide ? 'is-wide' : undefined}>
        {label}
        <input
          type="text"
          {...input}
          {...(offered.length > 0 && { list: id })}
          autocomplete="off"
          onInput={(event) => onInput(event.currentTarget.value)}
        />
      </label>
      {offered.length > 0 && (
        <datalist id={id}>
          {offered.slice(0, MAX_SUGGESTIONS).map((one) => (
            <option key={one} value={one} />
          ))}
        </datalist>
      )}
    </>
  );
}

export function CodeField({ label, value, onInput, rows = 14 }: FieldProps & { rows?: number }) {
  return (
    <label>
      {label}
      <textarea
        rows={rows}
        spellcheck={false}
        value={value}
        onInput={(event) => onInput(event.currentTarget.value)}
      />
    </label>
  );
}

/** `options` has the text of each value. A value that isn't among them is offered too, so that it is kept. */
export function SelectField({
  label,
  value,
  onInput,
  options,
}: FieldProps & { options: [string, string][] }) {
  const all = options.some(([known]) => known === value) ? options : [...options, [value, value]];
  return (
    <label>
      {label}
      <select value={value} onChange={(event) => onInput(event.currentTarget.value)}>
        {all.map(([option, name]) => (
          <option key={option} value={option}>
            {name}
          </option>
        ))}
      </select>
    </label>
  );
}

/**
 * An input for a number. It is uncontrolled, because text that is still being typed may not be a number yet.
 */
export function NumberField(props: {
  label: string;
  value: unknown;
  onInput: (value: number | undefined) => void;
}) {
  return (
    <label>
      {props.label}
      <input
        type="number"
        step="any"
        defaultValue={String(number(props.value) ?? '')}
        onInput={(event) => props.onInput(number(event.currentTarget.value))}
      />
    </label>
  );
}

export function SwitchField(props: { label: string; isOn: boolean; onInput: (isOn: boolean) => void }) {
  return (
    <label class="dash-switch">
      <input
        type="checkbox"
        checked={props.isOn}
        onChange={(event) => props.onInput(event.currentTarget.checked)}
      />
      {props.label}
    </label>
  );
}
