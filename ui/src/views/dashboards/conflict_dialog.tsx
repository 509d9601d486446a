// What the editor of a dashboard offers when somebody else has saved first.

import { useState } from 'preact/hooks';
import { ErrorMessage } from '../../components';
import { newUid, withSettings } from '../../dashboard/edit';
import { type Model, modelOf, sourceOf } from '../../dashboard/model';
import { text } from '../../dashboard/read';
import { type Stored, saveDashboard, shownText } from '../../dashboard/requests';
import { navigate, urlOf } from '../../url_state';
import { Difference } from '../editors/difference';
import { draftKeyOf, drafts, sourceWithUid } from './drafts';
import { TextField } from './fields';
import { download, FormDialog, useAction } from './parts';
import { savedText } from './versions';

interface ConflictProps {
  uid: string;
  model: Model;
  /** The stored dashboard, or undefined if it was deleted. */
  stored: Stored | undefined;
  /** Saves the model in place of this revision. */
  onReplace: (revision: number) => Promise<void>;
  onClose: () => void;
}

export function ConflictDialog({ uid, model, stored, onReplace, onClose }: ConflictProps) {
  const [title, setTitle] = useState(`${text(model.dashboard['title'])} (copy)`);
  const { run, error } = useAction();
  const own = sourceWithUid(model, uid);
  const saveCopy = async () => {
    const key = draftKeyOf(uid);
    const source = sourceOf(withSettings(model, { uid: newUid(), id: undefined, title }));
    const copy = await saveDashboard(source, 0);
    drafts.put(key, undefined);
    navigate(urlOf('dashboards', { uid: copy.uid }));
  };
  return (
    <FormDialog
      title={`Somebody else ${stored ? 'changed' : 'deleted'} this dashboard`}
      action="Save as a copy"
      onSubmit={saveCopy}
      onClose={onClose}
    >
      <p>
        {stored && `It was saved at ${savedText(stored)}, after you began to edit it. `}
        Your changes are not saved yet.
      </p>
      {stored && <Difference stored={sourceWithUid(modelOf(shownText(stored)), uid)} own={own} />}
      <div class="controls">
        <button type="button" onClick={() => run(() => onReplace(stored?.revision ?? 0))}>
          {stored ? 'Replace it with my version' : 'Save my version again'}
        </button>
        <button type="button" onClick={() => download(uid, own)}>
          Export my version
        </button>
      </div>
      {stored && <p class="faint">What you replace stays under Versions.</p>}
      {error && <ErrorMessage error={error} />}
      <TextField label="Or save it as a copy, with this title" required value={title} onInput={setTitle} />
    </FormDialog>
  );
}
