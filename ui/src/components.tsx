// Small components that all views share.

import type { ComponentChildren } from 'preact';
import { useEffect, useLayoutEffect, useRef, useState } from 'preact/hooks';
import { type ApiError, loginPrompt } from './api';
import { setParams, urlOf, useDebouncedParam, useUrlState } from './url_state';

/** A status is never shown by colour alone: each has an icon and a word next to it. */
export type State = 'good' | 'warn' | 'bad' | 'unknown';

const STATUS_ICONS: Record<State, string> = {
  good: 'M4 8.5l2.7 2.7L12 5.6',
  warn: 'M8 4v5M8 11.6v.1',
  bad: 'M5 5l6 6M11 5l-6 6',
  unknown: 'M5 8h6',
};

export function StatusIcon({ state, label }: { state: State; label?: string }) {
  const named = label ? { role: 'img' as const, 'aria-label': label } : { 'aria-hidden': true as const };
  return (
    <svg class={`sign ${state}`} viewBox="0 0 16 16" width="16" height="16" {...named}>
      <circle cx="8" cy="8" r="8" />
      <path d={STATUS_ICONS[state]} />
    </svg>
  );
}

/** An error message, with buttons for what the user can do about it. */
export function ErrorMessage({ error, children }: { error: ApiError; children?: ComponentChildren }) {
  return (
    <div class="note bad" role="alert">
      <StatusIcon state="bad" />
      <div>
        {error.lacksQuorum && (
          <p>
            This needs a majority of the nodes. Bring back any that{' '}
            <a href={urlOf('overview')}>the overview</a> lists as unreachable, then try again.
          </p>
        )}
        <bdi>{error.message}</bdi>
      </div>
      {error.needsLogin && (
        <button type="button" onClick={() => loginPrompt.set(error.message)}>
          {error.status === 401 ? 'Log in' : 'Switch login'}
        </button>
      )}
      {error.kind === 'proxy' && (
        <button type="button" onClick={() => location.reload()}>
          Reload
        </button>
      )}
      {children}
    </div>
  );
}

/** Warnings about a result. */
export function Notes({ notes }: { notes: string[] }) {
  if (notes.length === 0) return null;
  return (
    <div class="note warn">
      <StatusIcon state="warn" />
      <ul>
        {notes.map((note) => (
          <li key={note}>{note}</li>
        ))}
      </ul>
    </div>
  );
}

/** Reserves space for content that is loading. */
export function Placeholder({ height, children }: { height: number; children?: string }) {
  return (
    <div class="placeholder" style={{ height: `${height}px` }}>
      {children}
    </div>
  );
}

export function SearchField(props: { label: string; text: string; onInput: (text: string) => void }) {
  return (
    <label class="search">
      <Icon name="search" />
      <input
        type="search"
        data-search
        placeholder={props.label}
        aria-label={props.label}
        value={props.text}
        onInput={(event) => props.onInput(event.currentTarget.value)}
      />
    </label>
  );
}

/** A search field that is bound to a URL parameter. */
export function Search({ param, label }: { param: string; label: string }) {
  const [text, onInput] = useDebouncedParam(param);
  return <SearchField {...{ label, text, onInput }} />;
}

/** A switch that is on while a URL parameter is present. */
export function Toggle({ param, children }: { param: string; children: string }) {
  const isOn = useUrlState().params.has(param);
  return (
    <label class="toggle">
      <input type="checkbox" checked={isOn} onChange={() => setParams({ [param]: isOn ? undefined : '1' })} />
      {children}
    </label>
  );
}

/** Whether a key press is a shortcut of the web UI, rather than text input or a shortcut of the browser. */
export function isShortcut({ target, ctrlKey, metaKey, altKey }: KeyboardEvent): boolean {
  const isTyped =
    target instanceof HTMLElement &&
    (/^(INPUT|TEXTAREA|SELECT)$/.test(target.tagName) || !!target.shadowRoot);
  return !isTyped && !ctrlKey && !metaKey && !altKey;
}

export function Empty({ children }: { children: ComponentChildren }) {
  return <div class="empty">{children}</div>;
}

/** A bar that shows how much of a resource is used. */
export function Meter({ share, state, label }: { share: number; state: State; label: string }) {
  const percent = Math.min(100, Math.max(0, share * 100));
  return (
    <div class="meter" role="img" aria-label={label}>
      <div class={state} style={{ width: `${percent}%` }} />
    </div>
  );
}

/** Becomes true once the element has been in or near the viewport. */
export function useVisible<E extends Element>() {
  const ref = useRef<E>(null);
  const [seen, setSeen] = useState(false);
  useLayoutEffect(() => {
    const element = ref.current;
    if (!element || seen) return;
    // Check the position immediately, because an observer would report it only after the next frame.
    if (element.getBoundingClientRect().top < innerHeight) return setSeen(true);
    const observer = new IntersectionObserver(
      (entries) => {
        if (entries.some((entry) => entry.isIntersecting)) setSeen(true);
      },
      { rootMargin: '200px' },
    );
    observer.observe(element);
    return () => observer.disconnect();
  }, [seen]);
  return [ref, seen] as const;
}

/** Opens a modal dialog when it is mounted. */
export function useModal() {
  const dialog = useRef<HTMLDialogElement>(null);
  useEffect(() => {
    const before = document.activeElement as HTMLElement | null;
    dialog.current?.showModal();
    // Restore the focus. The browser does that only when a dialog is closed, and not when it is removed.
    return () => queueMicrotask(() => before?.focus({ preventScroll: true }));
  }, []);
  return dialog;
}

/** Icons of buttons, 16 × 16. */
const ICONS = {
  table: 'M2 3.5h12M2 8h12M2 12.5h12M6 3.5v9',
  chart: 'M2 12l3.5-4 3 2.5L14 4',
  full: 'M9.5 2.5h4v4M6.5 13.5h-4v-4M13.5 2.5l-5 5M2.5 13.5l5-5',
  open: 'M6 3H3v10h10v-3M9 2.5h4.5V7M13.5 2.5L7.5 8.5',
  close: 'M4 4l8 8M12 4l-8 8',
  plus: 'M8 3v10M3 8h10',
  minus: 'M3 8h10',
  search: 'M7 11.5a4.5 4.5 0 1 0 0-9 4.5 4.5 0 0 0 0 9zM10.5 10.5L14 14',
  refresh: 'M13.5 8a5.5 5.5 0 1 1-1.7-4M13.5 2v3h-3',
  down: 'M4 6l4 4 4-4',
  up: 'M4 10l4-4 4 4',
  clock: 'M8 14A6 6 0 1 0 8 2a6 6 0 0 0 0 12zM8 4.8V8l2.2 1.4',
  lines: 'M2.5 3.5h11M2.5 6.5h8M2.5 9.5h11M2.5 12.5h6',
  user: 'M8 8a2.8 2.8 0 1 0 0-5.6A2.8 2.8 0 0 0 8 8zM2.5 14c.5-2.5 2.7-3.7 5.5-3.7s5 1.2 5.5 3.7',
} as const;

type IconName = keyof typeof ICONS;

export function Icon({ name }: { name: IconName }) {
  return (
    <svg class="icon" viewBox="0 0 16 16" width="16" height="16" aria-hidden="true">
      <path d={ICONS[name]} />
    </svg>
  );
}

export function IconButton(props: { icon: IconName; label: string; onClick: () => void; pressed?: boolean }) {
  const pressed = props.pressed === undefined ? {} : { 'aria-pressed': props.pressed };
  return (
    <button
      type="button"
      class="plain"
      title={props.label}
      aria-label={props.label}
      onClick={props.onClick}
      {...pressed}
    >
      <Icon name={props.icon} />
    </button>
  );
}

export interface ButtonGroupProps<T> {
  options: readonly T[];
  chosen: T | undefined;
  onChoice: (option: T) => void;
  /** The text of an option's button. By default it is the option itself. */
  titleOf?: (option: T) => ComponentChildren;
  /** The group's name for screen readers. */
  label?: string;
}

/** Buttons of which at most one is pressed. */
export function ButtonGroup<T extends string>(props: ButtonGroupProps<T>) {
  const { options, chosen, onChoice, titleOf, label } = props;
  return (
    <div class="choice" {...(label && { role: 'group', 'aria-label': label })}>
      {options.map((option) => (
        <button key={option} type="button" aria-pressed={option === chosen} onClick={() => onChoice(option)}>
          {titleOf ? titleOf(option) : option}
        </button>
      ))}
    </div>
  );
}
