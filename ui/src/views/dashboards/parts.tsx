// Dialogs, popups and other small parts of the dashboard views.

import type { ComponentChildren } from 'preact';
import { useId, useLayoutEffect, useRef, useState } from 'preact/hooks';
import { ApiError } from '../../api';
import { ErrorMessage, useModal } from '../../components';
import { useCounted } from '../../counted';
import { setStarred, useStarred } from '../../dashboard/catalogue';
import type { Json } from '../../dashboard/frame';
import { isObject, messageOf } from '../../dashboard/read';
import { openPopups } from '../../kiosk';
import { saveFile } from '../../save_file';

/** Runs what a button does, one run at a time, and keeps its error. */
export function useAction() {
  const [error, setError] = useState<ApiError>();
  const [isBusy, setBusy] = useState(false);
  const run = async (action: () => unknown) => {
    if (isBusy) return;
    setBusy(true);
    setError(undefined);
    try {
      await action();
    } catch (thrown) {
      setError(thrown instanceof ApiError ? thrown : new ApiError(0, messageOf(thrown)));
    }
    setBusy(false);
  };
  return { run, error, isBusy };
}

interface DialogProps {
  title: string;
  /** The text of the main button. */
  action: string;
  /** The text of the button that closes it. */
  dismiss?: string;
  /** Called when the form is submitted. If it throws, the dialog shows the error. */
  onSubmit: () => unknown;
  onClose: () => void;
  isWide?: boolean;
  /** Whether closing the dialog would lose input. If so, Cancel and Escape ask for confirmation. */
  hasChanges?: boolean;
  children: ComponentChildren;
}

export function FormDialog(props: DialogProps) {
  const { title, action, dismiss = 'Cancel', onSubmit, onClose, isWide, hasChanges, children } = props;
  const dialog = useModal();
  const id = useId();
  const { run, error, isBusy } = useAction();
  const mayClose = () => !hasChanges || confirm('Discard what you entered?');
  const submit = (event: Event) => {
    event.preventDefault();
    run(onSubmit);
  };
  return (
    <dialog
      ref={dialog}
      class={`dash-dialog ${isWide ? 'is-wide' : ''}`}
      aria-labelledby={id}
      onCancel={(event) => {
        // Check the target, because the `cancel` event of a file input also bubbles up to here.
        if (event.target === dialog.current && !mayClose()) event.preventDefault();
      }}
      onClose={onClose}
    >
      <form onSubmit={submit} aria-busy={isBusy}>
        <h2 id={id}>{title}</h2>
        {children}
        {error && <ErrorMessage error={error} />}
        <div class="buttons">
          <button type="button" onClick={() => mayClose() && dialog.current?.close()}>
            {dismiss}
          </button>
          <button type="submit" class="main">
            {action}
          </button>
        </div>
      </form>
    </dialog>
  );
}

interface PopupProps {
  /** The content of the button that opens the popup. */
  button: ComponentChildren;
  label?: string;
  class?: string;
  /** Called with a function that closes the popup. */
  children: (close: () => void) => ComponentChildren;
}

/** Content below a button. Escape, a click elsewhere or moving the focus away closes it. */
export function Popup({ button, label, class: buttonClass, children }: PopupProps) {
  const [isOpen, setOpen] = useState(false);
  useCounted(openPopups, isOpen);
  const [host, opener, box] = [
    useRef<HTMLDivElement>(null),
    useRef<HTMLButtonElement>(null),
    useRef<HTMLDivElement>(null),
  ];
  const close = () => {
    opener.current?.focus();
    setOpen(false);
  };
  useLayoutEffect(() => {
    const [content, anchor] = [box.current, host.current];
    if (!content || !anchor) return;
    const keepInSight = () => {
      const room = document.documentElement.clientWidth - 8 - anchor.getBoundingClientRect().left;
      content.style.left = `${Math.min(0, room - content.offsetWidth)}px`;
    };
    keepInSight();
    const stop = new AbortController();
    addEventListener('resize', keepInSight, { signal: stop.signal });
    const leave = ({ target }: Event) => host.current?.contains(target as Node) || setOpen(false);
    const keys = (event: KeyboardEvent) => {
      if (event.key !== 'Escape') return;
      event.preventDefault();
      close();
    };
    for (const type of ['pointerdown', 'focusin']) addEventListener(type, leave, { signal: stop.signal });
    addEventListener('keydown', keys, { signal: stop.signal });
    // Position the popup again whenever its size changes, because its content may still be loading.
    const observer = new ResizeObserver(keepInSight);
    observer.observe(content);
    return () => {
      stop.abort();
      observer.disconnect();
    };
  }, [isOpen]);
  return (
    <div class="dash-popup" ref={host}>
      <button
        type="button"
        ref={opener}
        class={buttonClass}
        aria-label={label}
        aria-expanded={isOpen}
        onClick={() => setOpen(!isOpen)}
      >
        {button}
      </button>
      {isOpen && (
        <div ref={box} tabIndex={-1}>
          {children(close)}
        </div>
      )}
    </div>
  );
}

const GLYPHS = {
  down: 'M4 6l4 4 4-4',
  star: 'M8 2l1.8 3.9 4.2.5-3.1 2.9.8 4.2L8 11.4l-3.7 2.1.8-4.2L2 6.4l4.2-.5z',
  menu: 'M8 3v.5M8 7.75v.5M8 12.5v.5',
  move: 'M8 2v12M2 8h12M6 3.5L8 2l2 1.5M6 12.5L8 14l2-1.5M3.5 6L2 8l1.5 2M12.5 6L14 8l-1.5 2',
} as const;

export function Glyph({ name }: { name: keyof typeof GLYPHS }) {
  return (
    <svg class={`icon dash-${name}-icon`} viewBox="0 0 16 16" width="16" height="16" aria-hidden="true">
      <path d={GLYPHS[name]} />
    </svg>
  );
}

export function Star({ uid, title }: { uid: string; title: string }) {
  const isOn = useStarred().includes(uid);
  return (
    <button
      type="button"
      class="plain dash-star"
      title="Favourite"
      aria-label={`Favourite: ${title}`}
      aria-pressed={isOn}
      onClick={() => setStarred(uid, !isOn)}
    >
      <Glyph name="star" />
    </button>
  );
}

/** Parses what the user typed. Throws an error that says what is wrong with it. */
export function objectOf(typed: string): Json {
  let parsed: unknown;
  try {
    parsed = JSON.parse(typed);
  } catch (error) {
    throw new Error(`This is not valid JSON: ${messageOf(error)}`);
  }
  if (!isObject(parsed)) throw new Error('The JSON must be an object.');
  return parsed;
}

export function download(uid: string, source: string) {
  saveFile(`${uid}.json`, 'application/json', [source]);
}
