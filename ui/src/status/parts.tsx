// The components that the views Targets, Rules and Admin share.

import type { ComponentChild, ComponentChildren } from 'preact';
import { useState } from 'preact/hooks';
import { ButtonGroup, type State, StatusIcon } from '../components';
import { currentZone, lengthText, timeText } from '../time';
import { count } from '../units';
import { setParams, useUrlState } from '../url_state';

interface FoldProps {
  summary: ComponentChildren;
  /** Whether the fold is open until the user opens or closes it. */
  open?: boolean;
  class?: string;
  /** Renders the content. Only an open fold calls this, so that thousands of closed ones cost nothing. */
  content: () => ComponentChild;
}

export function Fold({ summary, open = false, content, class: kind }: FoldProps) {
  const [chosen, choose] = useState<boolean>();
  const isOpen = chosen ?? open;
  const onToggle = (now: boolean) => now !== isOpen && choose(now);
  return (
    <details class={kind} open={isOpen} onToggle={(event) => onToggle(event.currentTarget.open)}>
      <summary>{summary}</summary>
      {isOpen && content()}
    </details>
  );
}

interface PagedProps<Item> {
  items: Item[];
  size: number;
  /** What the items are, in the plural. */
  what: string;
  class: string;
  /** Returns an `li` with a key. */
  render: (item: Item, index: number) => ComponentChild;
}

/** A list that shows its first items, and more on request. */
export function Paged<Item>({ items, size, what, render, class: kind }: PagedProps<Item>) {
  const [shown, setShown] = useState(size);
  return (
    <>
      <ul class={kind}>{items.slice(0, shown).map(render)}</ul>
      {items.length > shown && (
        <p class="more">
          <button type="button" onClick={() => setShown(shown + 4 * size)}>
            Show more ({count(shown)} of {count(items.length)} {what})
          </button>
        </p>
      )}
    </>
  );
}

/** A row of tabs that is bound to a URL parameter. The first tab stands for an absent parameter. */
export function Tabs({
  param,
  current,
  titles,
}: {
  param: string;
  current: string;
  titles: Record<string, string>;
}) {
  const options = Object.keys(titles);
  return (
    <ButtonGroup
      options={options}
      chosen={current}
      onChoice={(value) => setParams({ [param]: value === options[0] ? undefined : value })}
      titleOf={(value) => titles[value]}
    />
  );
}

interface SelectProps {
  param: string;
  label: string;
  /** Values and their titles. The empty value is the default. */
  options: [string, string][];
}

/** A list that is bound to a URL parameter. */
export function Select({ param, label, options }: SelectProps) {
  const value = useUrlState().params.get(param) ?? '';
  // A link may have a value that isn't among the options, such as a pattern for receivers. That value is
  // added as an option.
  const all = options.some(([offered]) => offered === value) ? options : [...options, [value, value]];
  return (
    <select
      aria-label={label}
      value={value}
      onChange={(event) => setParams({ [param]: event.currentTarget.value || undefined })}
    >
      {all.map(([option, title]) => (
        <option key={option} value={option}>
          {title}
        </option>
      ))}
    </select>
  );
}

/**
 * Returns the options of a `Select` that chooses one of `names`. `all` is the title of the default option.
 */
export const nameOptions = (all: string, names: string[]) =>
  [...new Set(['', ...[...names].sort()])].map((name): [string, string] => [name, name || all]);

/** A count or a word that calls for attention. */
export const Flag = ({ state, children }: { state: State; children: ComponentChildren }) => (
  <b class={`flag ${state}`}>{children}</b>
);

export const Problem = ({ children }: { children: string }) => (
  <p class="problem">
    <bdi>{children}</bdi>
  </p>
);

/** The sentence at the top of a view. */
export function Verdict({ state, children }: { state: State; children: ComponentChildren }) {
  return (
    <p class="outcome">
      <StatusIcon state={state} /> <span>{children}</span>
    </p>
  );
}

/** Shows how long ago a time from the API was. The API uses the year 1 to mean "never". */
export function Ago({ time, nowMs }: { time: string; nowMs: number }) {
  const zone = currentZone();
  const ms = Date.parse(time);
  if (!(ms > 0)) return <span>never</span>;
  const ageMs = Math.max(0, nowMs - ms);
  return (
    <span title={timeText(ms, zone)}>
      {ageMs < 120e3 ? `${Math.round(ageMs / 1e3)} s` : lengthText(ageMs)} ago
    </span>
  );
}
