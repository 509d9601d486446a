// The edit mode of a dashboard: its buttons, its dialogs, and saving.

import { useState } from 'preact/hooks';
import { ApiError } from '../../api';
import { ErrorMessage } from '../../components';
import { withDuplicate, withNewPanel, withoutPanel, withPanelJson, withSection } from '../../dashboard/edit';
import type { Json } from '../../dashboard/frame';
import { type Model, type Panel, partsOf } from '../../dashboard/model';
import { findDashboard, type Stored, saveDashboard } from '../../dashboard/requests';
import { useLeaving } from '../../drafts';
import { ConflictDialog } from './conflict_dialog';
import type { Context } from './context';
import {
  changeDraft,
  check,
  type Draft,
  draftKeyOf,
  drafts,
  finishDraft,
  hasChanges,
  setForm,
  sourceWithUid,
  undo,
} from './drafts';
import { PanelEditor } from './panel_editor';
import { useAction } from './parts';
import type { Editing } from './sections';
import { SettingsDialog } from './settings';

type Dialog = 'new' | 'settings' | Panel | undefined;

/** The dialog whose input a draft has kept. */
function dialogOf(draft: Draft | undefined): Dialog {
  const form = draft?.form;
  if (!form) return undefined;
  if (form.kind === 'settings') return 'settings';
  return partsOf(draft.current.model.sections).find(({ id }) => id === form.id) ?? 'new';
}

/** Returns the buttons and dialogs of the edit mode, and what the grid needs for it. Both are absent without a draft. */
export function useEditing(
  uid: string,
  draft: Draft | undefined,
  context: Context | undefined,
  onStored: (stored: Stored) => void,
) {
  const [dialog, setDialog] = useState(() => dialogOf(draft));
  const [conflict, setConflict] = useState<{ stored: Stored | undefined }>();
  const { run, error, isBusy } = useAction();
  const key = draftKeyOf(uid);
  const staysHere = (link: HTMLAnchorElement) => new URL(link.href).searchParams.get('uid') === uid;
  useLeaving(hasChanges(draft), 'The dashboard', () => drafts.put(key, undefined), staysHere);
  if (!draft) return {};
  const { model, missing } = draft.current;
  const onForm = (form: Draft['form']) => setForm(key, form);
  const onClose = () => {
    onForm(undefined);
    setDialog(undefined);
  };
  // No dialog opens during a save, because the end of the save would close it and lose what was typed.
  const open = (wanted: typeof dialog) => isBusy || setDialog(wanted);
  const change = async (changed: Model) => changeDraft(key, await check(sourceWithUid(changed, uid)));
  // Moving or removing a panel needs no new check by the node, because the check doesn't depend on the
  // layout.
  const onArrange = (changed: Model) => isBusy || changeDraft(key, { ...draft.current, model: changed });
  const save = async (replaced: number) => {
    try {
      if (!hasChanges(draft)) return drafts.put(key, undefined);
      const saved = await saveDashboard(sourceWithUid(model, uid), replaced);
      setConflict(undefined);
      onStored(saved);
      finishDraft(key, draft.current, saved.revision);
    } catch (thrown) {
      if (thrown instanceof ApiError && thrown.status === 409)
        setConflict({ stored: await findDashboard(uid) });
      else throw thrown;
    }
  };
  const discard = async () => {
    if (hasChanges(draft) && !confirm('Discard your changes?')) return;
    drafts.put(key, undefined);
    const stored = await findDashboard(uid);
    if (stored) onStored(stored);
  };
  const menuOf: Editing['menuOf'] = (panel, close) =>
    Object.entries({
      Edit: () => open(panel),
      Duplicate: () => run(() => change(withDuplicate(model, panel))),
      Remove: () => onArrange(withoutPanel(model, panel.id)),
    }).map(([name, action]) => (
      <button
        key={name}
        type="button"
        onClick={() => {
          close();
          action();
        }}
      >
        {name}
      </button>
    ));
  const edited = typeof dialog === 'object' ? dialog : undefined;
  const onApply = (json: Json, section: number | undefined) => {
    if (!edited) return change(withNewPanel(model, json, section));
    const changed = withPanelJson(model, edited.id, json);
    return change(section === undefined ? changed : withSection(changed, edited.id, section));
  };
  const toolbar = (
    <div class="dash-toolbar" role="group" aria-label="Editing">
      <div class="controls">
        <button type="button" onClick={() => open('new')}>
          Add a panel
        </button>
        <button type="button" onClick={() => open('settings')}>
          Settings
        </button>
        <button type="button" aria-disabled={!hasChanges(draft)} onClick={() => undo(key, draft)}>
          Undo
        </button>
        <p id="dash-arrange-help" class="faint wide">
          Drag a panel by its title or its corner. On the title, arrow keys move it, and with Shift they
          resize it.
        </p>
        <div class="controls dash-actions">
          <button type="button" onClick={() => run(discard)}>
            {hasChanges(draft) ? 'Discard' : 'Cancel'}
          </button>
          <button type="button" class="main" onClick={() => run(() => save(draft.revision))}>
            Save
          </button>
        </div>
      </div>
      {error && <ErrorMessage error={error} />}
      {context && (edited || dialog === 'new') && (
        <PanelEditor
          missing={edited && missing.get(edited.id)}
          kept={draft.form?.kind === 'panel' ? draft.form : undefined}
          {...{ model, edited, context, onApply, onForm, onClose }}
        />
      )}
      {dialog === 'settings' && (
        <SettingsDialog
          kept={draft.form?.kind === 'settings' ? draft.form : undefined}
          {...{ uid, model, context, onForm, onClose }}
        />
      )}
      {conflict && (
        <ConflictDialog
          stored={conflict.stored}
          onReplace={save}
          onClose={() => setConflict(undefined)}
          {...{ uid, model }}
        />
      )}
    </div>
  );
  return { toolbar, editing: { onArrange, menuOf } satisfies Editing };
}
