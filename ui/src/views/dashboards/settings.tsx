// The dialog with the settings of a dashboard, as forms or as JSON.

import { useLayoutEffect, useState } from 'preact/hooks';
import { ButtonGroup, ErrorMessage } from '../../components';
import { folderOf, plainTags, withFolder } from '../../dashboard/catalogue';
import { withRows } from '../../dashboard/edit';
import type { Json } from '../../dashboard/frame';
import { type Model, modelOf, ROW_BOX, type Section, sourceOf } from '../../dashboard/model';
import { strings } from '../../dashboard/panels/options';
import { isObject, object, text } from '../../dashboard/read';
import { hasRenamedVariable, withRenamedUses } from '../../dashboard/rename';
import { listDashboards } from '../../dashboard/requests';
import { useRequest } from '../../query';
import { useTimeRange } from '../../time';
import { useUrlState } from '../../url_state';
import { AnnotationsForm } from './annotations_form';
import { type Context, timeProblemsOf } from './context';
import { changeDraft, check, draftKeyOf, type SettingsForm, sourceWithUid } from './drafts';
import { CodeField } from './fields';
import { choicesOf, Fields, type FormProps, Items, type Setting } from './form';
import { FormDialog, objectOf, useAction } from './parts';
import { checkNames, repeatChoices, VariablesForm, withCurrentValues } from './variables_form';

const TABS = ['General', 'Variables', 'Rows', 'Annotations', 'JSON'] as const;

const ABOUT: Setting[] = [
  { label: 'Title', path: 'title', required: true },
  { label: 'Description', path: 'description' },
];
const TIMES: Setting[] = [
  { label: 'From', path: 'time.from', placeholder: 'now-6h' },
  { label: 'To', path: 'time.to', placeholder: 'now' },
  {
    label: 'Refresh',
    path: 'refresh',
    choices: { '': 'Off', ...choicesOf('5s', '10s', '30s', '1m', '5m', '15m', '1h') },
  },
  {
    label: 'Time zone',
    path: 'timezone',
    placeholder: 'browser',
    suggestions: ['browser', 'utc', ...Intl.supportedValuesOf('timeZone')],
  },
  {
    label: 'Weeks start on',
    path: 'weekStart',
    choices: { '': 'The browser’s day', monday: 'Monday', sunday: 'Sunday', saturday: 'Saturday' },
  },
  { label: 'Leave out the last', path: 'timepicker.nowDelay', placeholder: '1m' },
];

function General({ json, onChange, context }: FormProps & { context: Context | undefined }) {
  const { from, to } = useTimeRange();
  const refresh = useUrlState().params.get('refresh') ?? json['refresh'];
  const all = useRequest('dashboards', listDashboards).data ?? [];
  const suggestions = [...new Set(all.map(({ tags }) => folderOf(tags)))].filter(Boolean);
  const tags = strings(json['tags']);
  const takeOver = () =>
    onChange({
      ...withCurrentValues(json, context?.variables ?? []),
      time: { from, to },
      refresh: refresh === 'off' ? undefined : refresh,
    });
  return (
    <>
      <Fields settings={ABOUT} {...{ json, onChange }} />
      <Fields
        settings={[
          { label: 'Folder', path: 'folder', suggestions },
          { label: 'Tags', path: 'tags', kind: 'words', placeholder: 'linux, shop' },
        ]}
        json={{ folder: folderOf(tags), tags: plainTags(tags) }}
        onChange={(changed) =>
          onChange({ ...json, tags: withFolder(strings(changed['tags']), text(changed['folder'])) })
        }
      />
      <Fields settings={TIMES} {...{ json, onChange }} />
      <button type="button" onClick={takeOver}>
        Use the time range, refresh and variables on the screen
      </button>
    </>
  );
}

function Rows({ model, onChange }: { model: Model; onChange: (model: Model) => void }) {
  const settings: Setting[] = [
    { label: 'Title', path: 'title' },
    { label: 'Repeat for each value of', path: 'repeat', choices: repeatChoices(model.dashboard) },
    { label: 'Collapsed', path: 'collapsed', kind: 'switch' },
  ];
  const create = (): Section => ({
    row: { id: 0, path: '', json: { type: 'row', title: 'New row', collapsed: false }, box: ROW_BOX },
    panels: [],
  });
  return (
    <>
      <p class="faint">
        The panels of a removed row go to the top. To put a panel into a row, drag it there, or choose the row
        in its editor.
      </p>
      <Items
        name="row"
        items={model.sections.filter(({ row }) => row)}
        onChange={(rows) => onChange(withRows(model, rows))}
        create={create}
      >
        {({ row, panels }, change) =>
          row && (
            <Fields
              settings={settings}
              json={row.json}
              onChange={(json) => change({ row: { ...row, json }, panels })}
            />
          )
        }
      </Items>
    </>
  );
}

interface SettingsProps {
  uid: string;
  model: Model;
  context: Context | undefined;
  /** What was entered before the page was left. */
  kept: SettingsForm | undefined;
  onForm: (form: SettingsForm | undefined) => void;
  onClose: () => void;
}

export function SettingsDialog({ uid, model: given, context, kept, onForm, onClose }: SettingsProps) {
  const [original] = useState(given);
  const [model, setModel] = useState(() => (kept ? modelOf(kept.source) : given));
  const [tab, setTab] = useState<(typeof TABS)[number]>(kept?.typed === undefined ? 'General' : 'JSON');
  const [typed, setTyped] = useState(kept?.typed);
  const { run, error } = useAction();
  const hasChanges = model !== original || typed !== undefined;
  useLayoutEffect(
    () => onForm(hasChanges ? { kind: 'settings', source: sourceOf(model), typed } : undefined),
    [model, typed],
  );
  const current = (): Model => {
    if (typed === undefined) {
      if (hasRenamedVariable(model.dashboard)) checkNames(model.dashboard);
      return withRenamedUses(model);
    }
    const file = objectOf(typed);
    if ([file, object(file['spec'])].some(({ elements }) => isObject(elements)))
      throw new Error('This JSON has the schema V2. Import it in the list of dashboards.');
    const read = modelOf(typed);
    if ((read.dashboard['uid'] ?? uid) !== uid)
      throw new Error(`The uid must stay “${uid}”. To make another dashboard, import the JSON in the list.`);
    return read;
  };
  const show = (wanted: typeof tab) => {
    setModel(current());
    setTyped(undefined);
    setTab(wanted);
  };
  const apply = async () => {
    const changed = current();
    const known = timeProblemsOf(original.dashboard);
    const problem = timeProblemsOf(changed.dashboard).find((one) => !known.includes(one));
    if (problem) throw new Error(problem.replace(/, so .*$/, '.'));
    if (changed.dashboard['templating'] !== original.dashboard['templating'] && typed === undefined)
      checkNames(changed.dashboard);
    if (changed !== original) changeDraft(draftKeyOf(uid), await check(sourceWithUid(changed, uid)));
    onClose();
  };
  const form = { json: model.dashboard, onChange: (dashboard: Json) => setModel({ ...model, dashboard }) };
  return (
    <FormDialog
      title="Settings of the dashboard"
      action="Apply"
      isWide
      hasChanges={hasChanges}
      onSubmit={apply}
      onClose={onClose}
    >
      <ButtonGroup options={TABS} chosen={tab} onChoice={(wanted) => run(() => show(wanted))} />
      <div class="dash-form">
        {tab === 'General' && <General {...form} context={context} />}
        {tab === 'Variables' && <VariablesForm {...form} />}
        {tab === 'Rows' && <Rows model={model} onChange={setModel} />}
        {tab === 'Annotations' && <AnnotationsForm {...form} />}
        {tab === 'JSON' && (
          <CodeField
            label="The dashboard’s JSON"
            rows={20}
            value={typed ?? sourceWithUid(model, uid)}
            onInput={setTyped}
          />
        )}
      </div>
      {error && <ErrorMessage error={error} />}
    </FormDialog>
  );
}
