// The dashboards that are being edited.

import { shownTenant } from '../../api';
import { withSettings } from '../../dashboard/edit';
import type { Json } from '../../dashboard/frame';
import { type Model, modelOf, partsOf, sourceOf } from '../../dashboard/model';
import { checkDashboard, type Report, type Stored, shownText } from '../../dashboard/requests';
import { Drafts } from '../../drafts';

const MAX_UNDO = 100;
const NO_FINDINGS: Pick<Report, 'problems' | 'warnings'> = { problems: [], warnings: [] };

/** A dashboard that the node has checked. `missing` says, by panel id, what each panel that can't be shown needs. */
export interface Checked {
  model: Model;
  missing: ReadonlyMap<number, string[]>;
  warnings: string[];
}

/**
 * What was entered in the editor of a panel. `id` is undefined for a new panel, and `typed` is the text in
 * the editor's JSON tab.
 */
export interface PanelForm {
  kind: 'panel';
  id: number | undefined;
  panel: Json;
  typed: string | undefined;
  section: number | undefined;
}

/** What was entered in the settings, which include the variables. */
export interface SettingsForm {
  kind: 'settings';
  source: string;
  typed: string | undefined;
}

export interface Draft {
  /** The revision that the changes started from. */
  revision: number;
  current: Checked;
  /** The states that Undo returns to. The draft has changes if there are any. */
  earlier: Checked[];
  /** Whether states after the first are missing from `earlier`. */
  hasLostSteps?: boolean | undefined;
  /** The open dialog, if it has changes that aren't applied yet. */
  form?: PanelForm | SettingsForm | undefined;
}

interface KeptState {
  source: string;
  missing: [number, string[]][];
  warnings: string[];
}

/** A draft as it is stored in the browser. Only the first of the states that Undo returns to is kept. */
interface KeptDraft extends Pick<Draft, 'revision' | 'hasLostSteps' | 'form'> {
  current: KeptState;
  earlier: KeptState[];
}

const keptState = ({ model, missing, warnings }: Checked): KeptState => ({
  source: sourceOf(model),
  missing: [...missing],
  warnings,
});

const restoredState = ({ source, missing, warnings }: KeptState): Checked => ({
  model: modelOf(source),
  missing: new Map(missing),
  warnings,
});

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

/**
 * Returns the source of a model with its uid set. A file without a uid is identified by its title, so
 * changing the title would create another dashboard.
 */
export const sourceWithUid = (model: Model, uid: string) => sourceOf(withSettings(model, { uid }));

/** Sends a changed file to the node for checking. Throws if the node would refuse to store the file. */
export const check = async (source: string) => checkedOf(source, await checkDashboard(source));

export const hasChanges = (draft: Draft | undefined) => !!draft?.earlier.length;

export const drafts = new Drafts<Draft, KeptDraft>('dashboards', {
  hasWork: (draft) => hasChanges(draft) || !!draft.form,
  kept: (draft) => ({
    ...draft,
    current: keptState(draft.current),
    earlier: draft.earlier.slice(0, 1).map(keptState),
    hasLostSteps: draft.hasLostSteps || draft.earlier.length > 1,
  }),
  restored: (kept) => ({
    ...kept,
    current: restoredState(kept.current),
    earlier: kept.earlier.map(restoredState),
  }),
});

/**
 * Returns the key of a dashboard's draft. Call this before any `await`, because afterwards the URL may name
 * another tenant that has the same uid.
 */
export const draftKeyOf = (uid: string) => JSON.stringify([shownTenant(), uid]);

export function setForm(key: string, form: Draft['form']) {
  const draft = drafts.get().get(key);
  if (draft && draft.form !== form) drafts.put(key, { ...draft, form });
}

/** Returns a stand-in for the stored dashboard, for a page that has only a draft of it left. */
export const standInFor = (uid: string, { revision, current }: Draft) =>
  ({ uid, revision, title: uid, json: sourceOf(current.model), report: NO_FINDINGS }) as Stored;

export function startDraft(key: string, stored: Stored) {
  drafts.put(key, {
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
  const hasLostSteps = draft.hasLostSteps || earlier.length === draft.earlier.length;
  drafts.put(key, { ...draft, current, earlier, hasLostSteps });
}

/**
 * Ends a draft after its state `saved` has been stored. Changes that were made during the request remain as a
 * draft.
 */
export function finishDraft(key: string, saved: Checked, revision: number) {
  const current = drafts.get().get(key)?.current ?? saved;
  drafts.put(key, current === saved ? undefined : { revision, current, earlier: [saved] });
}

export function undo(key: string, draft: Draft) {
  const isLastStep = draft.earlier.length === 1;
  if (isLastStep && draft.hasLostSteps && !confirm('This takes back all remaining changes. Go on?')) return;
  drafts.put(key, {
    ...draft,
    current: draft.earlier.at(-1) ?? draft.current,
    earlier: draft.earlier.slice(0, -1),
    hasLostSteps: draft.hasLostSteps && !isLastStep,
  });
}
