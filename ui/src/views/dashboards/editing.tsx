// The edit mode of a dashboard: its buttons, its dialogs, and saving.

import { useLayoutEffect, useState } from 'preact/hooks';
import { ApiError } from '../../api';
import { ErrorMessage } from '../../components';
import {
  newUid,
  withDuplicate,
  withNewPanel,
  withoutPanel,
  withPanelJson,
  withSection,
  withSettings,
} from '../../dashboard/edit';
import type { Json } from '../../dashboard/frame';
import { type Model, type Panel, sourceOf } from '../../dashboard/model';
import { text } from '../../dashboard/read';
import { type Stored, saveDashboard } from '../../dashboard/requests';
import { navigate, urlOf } from '../../url_state';
import type { Context } from './context';
import {
  changeDraft,
  check,
  type Draft,
  draftKeyOf,
  finishDraft,
  hasChanges,
  setDraft,
  sourceWithUid,
  undo,
} from './drafts';
import { TextField } from './fields';
import { PanelEditor } from './panel_editor';
import { download, FormDialog, useAction } from './parts';
import type { Editing } from './sections';
import { SettingsDialog } from './settings';

/** Asks before a link leads away from unsaved changes. */
function useLeaving(uid: string, isUnsaved: boolean) {
  useLayoutEffect(() => {
    if (!isUnsaved) return;
    const ask = (event: MouseEvent) => {
      const link =
        event.target instanceof Element && event.target.closest<HTMLAnchorElement>('a[href^="./"]');
      if (!link || event.metaKey || event.ctrlKey || event.shiftKey) return;
      if (new URL(link.href).searchParams.get('uid') === uid) return;
      if (confirm('The dashboard has unsaved changes. Discard them?')) setDraft(draftKeyOf(uid), undefined);
      else event.preventDefault();
    };
    addEventListener('click', ask, true);
    return () => removeEventListener('click', ask, true);
  }, [uid, isUnsaved]);
}

interface DialogProps {
  uid: string;
  model: Model;
  onClose: () => void;
}

function ConflictDialog({ uid, model, onClose }: DialogProps) {
  const [title, setTitle] = useState(`${text(model.dashboard['title'])} (copy)`);
  const saveCopy = async () => {
    const key = draftKeyOf(uid);
    const copy = await saveDashboard(
      sourceOf(withSettings(model, { uid: newUid(), id: undefined, title })),
      0,
    );
    setDraft(key, undefined);
    navigate(urlOf('dashboards', { uid: copy.uid }));
  };
  return (
    <FormDialog
      title="Somebody else changed this dashboard"
      action="Save as a copy"
      onSubmit={saveCopy}
      onClose={onClose}
    >
      <p>
        It was saved or deleted after you began to edit it, so your changes are not saved. Save them as a
        copy, or{' '}
        <button type="button" class="link" onClick={() => download(uid, sourceWithUid(model, uid))}>
          export your version
        </button>
        .
      </p>
      <TextField label="Title of the copy" required value={title} onInput={setTitle} />
    </FormDialog>
  );
}

/** Returns the buttons and dialogs of the edit mode, and what the grid needs for it. Both are absent without a draft. */
export function useEditing(
  uid: string,
  draft: Draft | undefined,
  context: Context | undefined,
  onSaved: (stored: Stored) => void,
) {
  const [dialog, setDialog] = useState<'new' | 'settings' | 'conflict' | Panel>();
  const { run, error, isBusy } = useAction();
  useLeaving(uid, hasChanges(draft));
  if (!draft) return {};
  const { model, missing } = draft.current;
  const key = draftKeyOf(uid);
  const onClose = () => setDialog(undefined);
  // The end of a save would close the dialog, with what was typed into it.
  const open = (wanted: typeof dialog) => isBusy || setDialog(wanted);
  const change = async (changed: Model) => changeDraft(key, await check(sourceWithUid(changed, uid)));
  // Moving or removing a panel changes nothing that the check looks at.
  const onArrange = (changed: Model) => isBusy || changeDraft(key, { ...draft.current, model: changed });
  const save = async () => {
    try {
      if (!hasChanges(draft)) return setDraft(key, undefined);
      const saved = await saveDashboard(sourceWithUid(model, uid), draft.revision);
      onSaved(saved);
      finishDraft(key, draft.current, saved.revision);
    } catch (thrown) {
      if (thrown instanceof ApiError && thrown.status === 409) setDialog('conflict');
      else throw thrown;
    }
  };
  const discard = () => (!hasChanges(draft) || confirm('Discard your changes?')) && setDraft(key, undefined);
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
          <button type="button" onClick={discard}>
            {hasChanges(draft) ? 'Discard' : 'Cancel'}
          </button>
          <button type="button" class="main" onClick={() => run(save)}>
            Save
          </button>
        </div>
      </div>
      {error && <ErrorMessage error={error} />}
      {context && (edited || dialog === 'new') && (
        <PanelEditor
          missing={edited && missing.get(edited.id)}
          {...{ model, edited, context, onApply, onClose }}
        />
      )}
      {dialog === 'settings' && <SettingsDialog {...{ uid, model, context, onClose }} />}
      {dialog === 'conflict' && <ConflictDialog {...{ uid, model, onClose }} />}
    </div>
  );
  return { toolbar, editing: { onArrange, menuOf } satisfies Editing };
}
