// The dashboards that are being edited. They outlive their view, so the browser's Back button loses no change.

import { withSettings } from '../../dashboard/edit';
import { type Model, modelOf, partsOf, sourceOf } from '../../dashboard/model';
import { checkDashboard, type Report, type Stored, shownText } from '../../dashboard/requests';
import { Store } from '../../store';
import { urlState } from '../../url_state';

const MAX_UNDO = 100;

/** A dashboard, and for the id of each panel that can't be shown, what is missing. */
export interface Checked {
  model: Model;
  missing: ReadonlyMap<number, string[]>;
  warnings: string[];
}

export interface Draft {
  /** The revision that the changes started from. */
  revision: number;
  current: Checked;
  /** The states that Undo returns to. The draft has changes if there are any. */
  earlier: Checked[];
}

export function checkedOf(source: string, { problems, warnings }: Report): Checked {
  const model = modelOf(source);
  const byPath = new Map(problems.map(({ path, missing }) => [path, missing]));
  const missing = new Map<number, string[]>();
  for (const { id, path } of partsOf(model.sections)) {
    const found = byPath.get(path);
    if (found) missing.set(id, found);
  }
  return { model, missing, warnings };
}

/** A file without a uid is known by its title, so a new title would make it another dashboard. */
export const sourceWithUid = (model: Model, uid: string) => sourceOf(withSettings(model, { uid }));

/** Has the node check a changed file. Throws if it would refuse to store it. */
export const check = async (source: string) => checkedOf(source, await checkDashboard(source));

export const drafts = new Store<ReadonlyMap<string, Draft>>(new Map());

/** Take the key before waiting for anything: by then, the URL may name another tenant that has the same uid. */
export const draftKeyOf = (uid: string) => JSON.stringify([urlState().params.get('tenant'), uid]);

export const hasChanges = (draft: Draft | undefined) => !!draft?.earlier.length;

export function setDraft(key: string, draft: Draft | undefined) {
  const all = new Map(drafts.get());
  if (draft) all.set(key, draft);
  else all.delete(key);
  drafts.set(all);
}

export function startDraft(key: string, stored: Stored) {
  setDraft(key, {
    revision: stored.revision,
    current: checkedOf(shownText(stored), stored.report),
    earlier: [],
  });
}

export function changeDraft(key: string, current: Checked) {
  const draft = drafts.get().get(key);
  if (!draft) return;
  // The first state stays, so that undoing everything always restores the stored dashboard.
  const earlier = [...draft.earlier, draft.current].filter(
    (_, at) => at !== 1 || draft.earlier.length < MAX_UNDO,
  );
  setDraft(key, { ...draft, current, earlier });
}

/** Ends a draft whose state `saved` is stored now. What was changed while the request ran stays a draft. */
export function finishDraft(key: string, saved: Checked, revision: number) {
  const current = drafts.get().get(key)?.current ?? saved;
  setDraft(key, current === saved ? undefined : { revision, current, earlier: [saved] });
}

export function undo(key: string, draft: Draft) {
  setDraft(key, {
    ...draft,
    current: draft.earlier.at(-1) ?? draft.current,
    earlier: draft.earlier.slice(0, -1),
  });
}

addEventListener('beforeunload', (event) => {
  if ([...drafts.get().values()].some(hasChanges)) event.preventDefault();
});
