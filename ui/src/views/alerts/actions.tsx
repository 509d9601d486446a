// Runs the changes that the user asks for, and reports their outcome in a place that stays visible when the
// list is scrolled.

import type { ComponentChildren } from 'preact';
import { useEffect } from 'preact/hooks';
import { ApiError, loginPrompt, refreshCount, repeatRequests } from '../../api';
import { ErrorMessage, IconButton, useModal } from '../../components';
import { Store, useStore } from '../../store';

/** How long a success is reported. An error stays until it is dismissed. */
const SHOWN_MS = 30_000;

interface Done {
  text: string;
  undo?: Action;
}

type Action = () => Promise<Done>;

interface Outcome {
  action: Action;
  /** The action is still running while neither this nor `error` is set. */
  done?: Done;
  error?: ApiError;
  progress?: string;
}

export const outcome = new Store<Outcome | undefined>(undefined);

export const isRunning = (last: Outcome | undefined) => !!last && !last.done && !last.error;

/**
 * Runs an action and records its outcome. If the action needs another login, this opens the login dialog, and
 * `Notice` repeats the action after the login.
 */
export async function runAction(action: Action) {
  outcome.set({ action });
  try {
    outcome.set({ action, done: await action() });
    repeatRequests();
  } catch (reason) {
    const error = reason instanceof ApiError ? reason : new ApiError(0, String(reason));
    outcome.set({ action, error });
    if (error.needsLogin) loginPrompt.set(error.message);
  }
}

/** Says how far the running action is. */
export function showProgress(progress: string) {
  const running = outcome.get();
  if (running && isRunning(running)) outcome.set({ ...running, progress });
}

/** A dialog with a form that runs an action. */
export function ActionDialog(props: { title: string; onCancel: () => void; children: ComponentChildren }) {
  // The error of an earlier action is cleared, because it would look like an error of this form.
  useEffect(() => outcome.set(undefined), []);
  return (
    <dialog ref={useModal()} class="silence-editor" aria-labelledby="action-title" onClose={props.onCancel}>
      <h2 id="action-title">{props.title}</h2>
      {props.children}
    </dialog>
  );
}

export function Notice() {
  const last = useStore(outcome);
  const logins = useStore(refreshCount);
  useEffect(() => {
    const failed = outcome.get();
    if (failed?.error?.needsLogin) runAction(failed.action);
  }, [logins]);
  // Clear the outcome on unmount, so that an action can't be repeated or undone in another tenant.
  useEffect(() => () => outcome.set(undefined), []);
  useEffect(() => {
    if (!last?.done) return;
    const timer = setTimeout(() => outcome.set(undefined), SHOWN_MS);
    return () => clearTimeout(timer);
  }, [last]);
  const undo = last?.done?.undo;
  const dismiss = <IconButton icon="close" label="Dismiss" onClick={() => outcome.set(undefined)} />;
  return (
    <div class="notice" role="status">
      {last?.error && <ErrorMessage error={last.error}>{dismiss}</ErrorMessage>}
      {last && !last.error && (
        <div class="note">
          <div>{last.done?.text ?? `Saving… ${last.progress ?? ''}`}</div>
          {undo && (
            <button type="button" class="link" onClick={() => runAction(undo)}>
              Undo
            </button>
          )}
          {dismiss}
        </div>
      )}
    </div>
  );
}
