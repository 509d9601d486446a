// The dialog that edits a panel, by fields or as JSON, with a preview.

import { useEffect, useLayoutEffect, useMemo, useState } from 'preact/hooks';
import { ButtonGroup, ErrorMessage } from '../../components';
import { sectionOf, withConvertedChange } from '../../dashboard/edit';
import { type Frame, type Json, nameOf } from '../../dashboard/frame';
import { displayed } from '../../dashboard/interpolate';
import type { Model, Panel } from '../../dashboard/model';
import { migrate } from '../../dashboard/panels';
import { hasQueries } from '../../dashboard/queries';
import { objects, text } from '../../dashboard/read';
import { transform } from '../../dashboard/transform';
import type { Context } from './context';
import type { PanelForm } from './drafts';
import { CodeField, SelectField } from './fields';
import { PanelView } from './panel';
import { Overrides, Settings, withSortedThresholds } from './panel_settings';
import { FormDialog, objectOf, useAction } from './parts';
import { Targets } from './queries_form';
import { Transformations } from './transformations_form';
import { repeatChoices } from './variables_form';

const TABS = ['Queries', 'Transformations', 'Overrides'] as const;
/** A form lists at most this many fields. */
const MAX_NAMES = 100;
/** The preview follows the fields after this pause in typing. */
const PREVIEW_MS = 600;

const NEW_PANEL: Json = {
  type: 'timeseries',
  title: 'New panel',
  targets: [{ refId: 'A', expr: '', legendFormat: '__auto' }],
  // Set a single green threshold, because a panel without thresholds turns red above 80.
  fieldConfig: {
    defaults: { thresholds: { mode: 'absolute', steps: [{ color: 'green', value: null }] } },
    overrides: [],
  },
};

/**
 * Returns the names of the fields after some transformations. An error is not reported here, because the
 * preview shows it.
 */
function namesAfter(frames: Frame[], steps: Json[], { scope, schemaVersion, time }: Context): string[] {
  try {
    const all = transform(
      frames,
      steps,
      (given) => displayed(given, scope, 'glob'),
      schemaVersion,
      time.zone,
    );
    return [...new Set(all.flatMap((frame) => frame.fields.map((field) => nameOf(field, frame, all))))].slice(
      0,
      MAX_NAMES,
    );
  } catch {
    return [];
  }
}

interface EditorProps {
  model: Model;
  /** The panel that is edited, or undefined for a new panel. */
  edited: Panel | undefined;
  missing: string[] | undefined;
  context: Context;
  /** `section` is the index of the section that the user has chosen for the panel. */
  onApply: (json: Json, section: number | undefined) => Promise<void>;
  /** What was entered before the page was left. */
  kept: PanelForm | undefined;
  onForm: (form: PanelForm | undefined) => void;
  onClose: () => void;
}

export function PanelEditor({
  model,
  edited,
  missing,
  context,
  kept,
  onApply,
  onForm,
  onClose,
}: EditorProps) {
  const json = edited?.json;
  // The grid decides `id` and `gridPos`, so they are left out of the JSON that is edited.
  const original = useMemo(() => {
    const { id: _, gridPos: __, ...rest } = json ?? NEW_PANEL;
    return rest;
  }, []);
  const [panel, setPanel] = useState<Json>(kept?.panel ?? original);
  const [typed, setTyped] = useState(kept?.typed);
  const [previewed, setPreviewed] = useState(panel);
  const [tab, setTab] = useState<(typeof TABS)[number]>('Queries');
  const [frames, setFrames] = useState<Frame[]>([]);
  const [section, setSection] = useState(kept?.section);
  const { run, error } = useAction();
  // Thresholds that were not edited keep their order, whatever it is.
  const tidied = (changed: Json) =>
    changed['fieldConfig'] === original['fieldConfig'] ? changed : withSortedThresholds(changed);
  const preview = () => setPreviewed(tidied(panel));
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
      throw new Error('A panel can’t become a row. Add rows in the dashboard’s settings.');
    if (changed !== original || !json || section !== undefined) await onApply(tidied(changed), section);
    onClose();
  };
  // The form has the fields of current panel types, so a panel of an old type is converted first.
  const converted = useMemo(() => migrate(panel), [panel]);
  const form = {
    json: converted,
    onChange: (changed: Json) => setPanel(withConvertedChange(panel, converted, changed)),
  };
  const steps = objects(converted['transformations']);
  const namesBefore = (index: number) => namesAfter(frames, steps.slice(0, index), context);
  const rows = model.sections.flatMap(({ row }, at): [string, string][] =>
    row || at > 0 || edited ? [[String(at), row ? text(row.json['title']) || 'Row' : 'No row']] : [],
  );
  const shownTab = hasQueries(converted) ? tab : 'Queries';
  const hasChanges = panel !== original || (typed !== undefined && typed !== asText());
  useLayoutEffect(
    () => onForm(hasChanges ? { kind: 'panel', id: edited?.id, panel, typed, section } : undefined),
    [panel, typed, section],
  );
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
          <div class="dash-form">
            <div class="dash-preview">
              <PanelView
                id={edited?.id}
                json={previewed}
                onFrames={setFrames}
                missing={previewed === original ? missing : undefined}
                scope={context.scope}
                context={context}
              />
            </div>
            {hasQueries(converted) && <ButtonGroup options={TABS} chosen={tab} onChoice={setTab} />}
            {shownTab === 'Queries' && (
              <Targets panel={converted} sources={context.sources} onChange={form.onChange} onRun={preview} />
            )}
            {shownTab === 'Transformations' && <Transformations {...form} namesBefore={namesBefore} />}
            {shownTab === 'Overrides' && <Overrides {...form} names={namesBefore(steps.length)} />}
          </div>
          <div class="dash-form">
            {model.sections.some(({ row }) => row) && (
              <SelectField
                label="Row"
                options={edited ? rows : [['-1', 'At the top'], ...rows]}
                value={String(section ?? (edited ? sectionOf(model, edited.id) : -1))}
                onInput={(chosen) => setSection(Number(chosen) < 0 ? undefined : Number(chosen))}
              />
            )}
            <Settings {...form} sources={context.sources} repeats={repeatChoices(model.dashboard)} />
          </div>
        </div>
      ) : (
        <CodeField label="The panel’s JSON" rows={22} value={typed} onInput={setTyped} />
      )}
      {error && <ErrorMessage error={error} />}
    </FormDialog>
  );
}
