// The dialog that edits a panel, by fields or as JSON, with a preview.

import { useEffect, useMemo, useState } from 'preact/hooks';
import { ButtonGroup, ErrorMessage } from '../../components';
import { withConvertedChange } from '../../dashboard/edit';
import type { Json } from '../../dashboard/frame';
import { migrate } from '../../dashboard/panels';
import type { Context } from './context';
import { PanelView } from './panel';
import { Settings, Targets, withSortedThresholds } from './panel_form';
import { CodeField, FormDialog, objectOf, useAction } from './parts';

/** The preview follows the fields after this pause in typing. */
const PREVIEW_MS = 600;

const NEW_PANEL: Json = {
  type: 'timeseries',
  title: 'New panel',
  targets: [{ refId: 'A', expr: '', legendFormat: '__auto' }],
  fieldConfig: { defaults: {}, overrides: [] },
};

interface EditorProps {
  /** Absent for a new panel. */
  json: Json | undefined;
  missing: string[] | undefined;
  context: Context;
  onApply: (json: Json) => Promise<void>;
  onClose: () => void;
}

export function PanelEditor({ json, missing, context, onApply, onClose }: EditorProps) {
  // The grid decides these, whatever the JSON says.
  const original = useMemo(() => {
    const { id: _, gridPos: __, ...rest } = json ?? NEW_PANEL;
    return rest;
  }, []);
  const [panel, setPanel] = useState<Json>(original);
  const [typed, setTyped] = useState<string>();
  const [previewed, setPreviewed] = useState(panel);
  const { run, error } = useAction();
  const preview = () => setPreviewed(panel === original ? panel : withSortedThresholds(panel));
  useEffect(() => {
    const timer = setTimeout(preview, PREVIEW_MS);
    return () => clearTimeout(timer);
  }, [panel]);
  const asText = () => JSON.stringify(panel, null, 2);
  const current = () => (typed === undefined || typed === asText() ? panel : objectOf(typed));
  const showFields = () => {
    setPanel(current());
    setTyped(undefined);
  };
  const apply = async () => {
    const changed = current();
    if (changed['type'] === 'row')
      throw new Error('A panel can’t become a row. Add rows in the dashboard’s JSON.');
    if (changed !== original || !json) await onApply(withSortedThresholds(changed));
    onClose();
  };
  // The fields are those of today's panels.
  const converted = useMemo(() => migrate(panel), [panel]);
  const form = {
    panel: converted,
    sources: context.sources,
    onChange: (changed: Json) => setPanel(withConvertedChange(panel, converted, changed)),
  };
  const hasChanges = panel !== original || (typed !== undefined && typed !== asText());
  return (
    <FormDialog
      title={json ? 'Edit the panel' : 'Add a panel'}
      action="Apply"
      isWide
      onSubmit={apply}
      {...{ onClose, hasChanges }}
    >
      <ButtonGroup
        options={['Fields', 'JSON']}
        chosen={typed === undefined ? 'Fields' : 'JSON'}
        onChoice={(form) => (form === 'Fields' ? run(showFields) : setTyped(typed ?? asText()))}
      />
      {typed === undefined ? (
        <div class="dash-editor">
          <div>
            <div class="dash-preview">
              <PanelView
                json={previewed}
                missing={previewed === original ? missing : undefined}
                scope={context.scope}
                context={context}
              />
            </div>
            <Targets {...form} onRun={preview} />
          </div>
          <div>
            <Settings {...form} />
          </div>
        </div>
      ) : (
        <CodeField label="The panel’s JSON" rows={22} value={typed} onInput={setTyped} />
      )}
      {error && <ErrorMessage error={error} />}
    </FormDialog>
  );
}
