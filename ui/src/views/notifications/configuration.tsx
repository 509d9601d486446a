// Shows and edits the tenant's notification configuration, as lists or as YAML.

import type { ComponentChild } from 'preact';
import { useLayoutEffect, useMemo, useState } from 'preact/hooks';
import { ButtonGroup, Empty, ErrorMessage, Notes, Placeholder } from '../../components';
import type { Json } from '../../dashboard/frame';
import { objects } from '../../dashboard/read';
import { useLeaving } from '../../drafts';
import type { Checked, Diagnostic } from '../../openapi';
import { useRequest } from '../../query';
import { useMayChangeRules, useShownTenant } from '../../roles';
import { saveFile } from '../../save_file';
import { useStore } from '../../store';
import { setParams, useUrlState } from '../../url_state';
import { useAction } from '../dashboards/parts';
import { assertValid, Findings, useCheck } from '../editors/check';
import { Conflict } from '../editors/conflict';
import { type ConfigDraft, configDrafts, type StoredConfig } from '../editors/drafts';
import { readYaml, writeYaml } from '../editors/yaml';
import { YamlField } from '../editors/yaml_field';
import { ReceiverDialog } from './dialogs';
import { type Editing, Fragments, People, Receivers, Routes } from './lists';
import {
  checkConfig,
  type Fragment,
  fetchConfig,
  fetchInForce,
  OWNER_LINE,
  saveConfig,
  withOwnerLine,
  withPlainMasks,
} from './requests';

type Tab = 'Lists' | 'YAML';

const PARTIAL =
  'Your last changes before the page was loaded again are missing, because they had not passed the check.';

const isFromFile = (stored: StoredConfig | undefined) => !!stored && !stored.isFromWebUi;

function reasonOf(stored: StoredConfig | undefined): string {
  if (isFromFile(stored))
    return 'Somebody has applied a file since you opened the configuration, so it is read-only now.';
  return `Somebody else has ${stored ? 'changed' : 'deleted'} the configuration since you opened it.`;
}

/**
 * Throws if a change adds errors. Errors that the draft already had are allowed, so that the user can correct
 * them one at a time.
 */
async function assertNoNewErrors(before: ConfigDraft, after: ConfigDraft) {
  const { errors } = await checkConfig(after);
  if (errors.length === 0) return;
  const known = before.text.trim() ? (await checkConfig(before)).errors.map(({ message }) => message) : [];
  const added = errors.map(({ message }) => message).filter((message) => !known.includes(message));
  if (added.length > 0)
    throw new Error(`This would make the configuration invalid: ${added.slice(0, 5).join('; ')}`);
}

/** Stores the text of an open dialog in the draft, or removes it if `entered` is undefined. */
function setEntered(tenant: string, first: ConfigDraft, entered: string | undefined) {
  const draft = configDrafts.get().get(tenant) ?? first;
  const isChanged = entered !== undefined || draft.text !== (draft.base?.text ?? '');
  configDrafts.put(tenant, isChanged ? { ...draft, entered } : undefined);
}

/**
 * Preserves a draft when the user leaves an open dialog or reloads the page. `ofText` is the result of the
 * node's check of the draft's text.
 */
function useKeeping(tenant: string, unsaved: ConfigDraft | undefined, ofText: Checked | undefined) {
  const templates = unsaved?.templates ?? {};
  const ofEntered = useCheck(unsaved?.entered, (text, signal) =>
    checkConfig({ text, templates, base: undefined }, signal),
  ).checked;
  const withoutSecrets = (unsaved?.entered === undefined ? ofText : ofEntered)?.draft;
  useLayoutEffect(() => {
    if (!unsaved || !withoutSecrets) return;
    const text = unsaved.entered ?? unsaved.text;
    if (unsaved.checked?.text !== text)
      configDrafts.put(tenant, { ...unsaved, checked: { text, withoutSecrets } });
  }, [withoutSecrets, unsaved]);
  useLayoutEffect(
    () => () => {
      const left = configDrafts.get().get(tenant);
      if (left?.entered) configDrafts.put(tenant, { ...left, text: left.entered, entered: undefined });
    },
    [tenant],
  );
}

interface EditorProps {
  tenant: string;
  stored: StoredConfig | undefined;
  fragments: Fragment[];
  mayChange: boolean;
  tab: Tab;
  onTab: (tab: Tab) => void;
  isJustSaved: boolean;
  onReload: (isSaved: boolean) => void;
}

function Editor({ tenant, stored, fragments, mayChange, tab, onTab, isJustSaved, onReload }: EditorProps) {
  const begun = useStore(configDrafts).get(tenant);
  const unsaved = mayChange ? begun : undefined;
  const draft = unsaved ?? { text: stored?.text ?? '', templates: stored?.templates ?? {}, base: stored };
  const { text, base } = draft;
  const isEditable = mayChange && !isFromFile(base);
  const [place, setPlace] = useState<Diagnostic>();
  const [refusal, setRefusal] = useState<{ stored: StoredConfig | undefined }>();
  const [dialog, setDialog] = useState<ComponentChild>();
  const { run, error, isBusy } = useAction();
  const config = useMemo(() => readYaml(text), [text]);
  const check = useCheck(isEditable && text.trim() ? text : undefined, (now, signal) =>
    checkConfig({ ...draft, text: now }, signal),
  );
  useKeeping(tenant, unsaved, check.checked);
  const change = (typed: string) =>
    configDrafts.put(
      tenant,
      typed === (base?.text ?? '') && !refusal ? undefined : { ...draft, text: typed },
    );
  const reload = (isSaved: boolean) => {
    configDrafts.put(tenant, undefined);
    onReload(isSaved);
  };
  useLeaving(!!unsaved, 'The notification configuration', () => configDrafts.put(tenant, undefined));
  const apply = async (changed: Json) => {
    const next = { ...draft, text: writeYaml(changed) };
    await assertNoNewErrors(draft, next);
    if ((configDrafts.get().get(tenant)?.text ?? base?.text ?? '') !== text)
      throw new Error('Another change came first. Try again.');
    change(next.text);
  };
  const onInput = (changed: Json) => setEntered(tenant, draft, writeYaml(changed));
  const onClose = () => {
    setEntered(tenant, { ...draft, text: base?.text ?? '' }, undefined);
    setDialog(undefined);
  };
  // A dialog keeps the version that it was opened on, so a newer one that loads meanwhile causes a conflict.
  const editing: Editing | undefined =
    isEditable && typeof config !== 'string'
      ? { apply, open: (render) => setDialog(render({ config, onApply: apply, onInput, onClose })) }
      : undefined;
  const wantsReceiver = useUrlState().params.has('add');
  useLayoutEffect(() => {
    if (!wantsReceiver) return;
    setParams({ add: undefined }, { replace: true });
    editing?.open((props) => <ReceiverDialog at={objects(props.config['receivers']).length} {...props} />);
  }, [wantsReceiver]);
  const save = async (replaced: StoredConfig | undefined) => {
    const saved = { text, templates: (replaced ?? draft).templates, base: replaced };
    const checked = await checkConfig(saved);
    // The check also fails if somebody else has meanwhile removed a secret that the draft uses. So if the
    // stored version has changed, show the conflict instead of the errors, because it explains the problem
    // better.
    const isOutdated = checked.errors.length > 0 && (await fetchConfig(tenant))?.etag !== replaced?.etag;
    if (!isOutdated) assertValid(checked);
    if (!isOutdated && (await saveConfig(tenant, saved))) reload(true);
    else setRefusal({ stored: await fetchConfig(tenant) });
  };
  const download = (name: string, content: string) => saveFile(name, 'application/yaml', [content]);
  const showLine = (found: Diagnostic) => {
    onTab('YAML');
    setPlace({ ...found });
  };
  const chooseTab = (chosen: Tab) => {
    onTab(chosen);
    setPlace(undefined);
  };
  const templates = Object.keys(draft.templates);
  return (
    <>
      {!mayChange && (
        <p class="note">
          <span>
            Changing the configuration needs the role <code>rules</code>. Without it, escalations, people and
            schedules are left out.
          </span>
        </p>
      )}
      {mayChange && !isEditable && (
        <p class="note">
          <span>
            This configuration comes from a file or the API, so it is read-only here. To edit it here instead,
            make <code>{OWNER_LINE}</code> the first line of the file, and apply it once more.
          </span>
        </p>
      )}
      {unsaved?.isPartial && <Notes notes={[PARTIAL]} />}
      {refusal && (
        <Conflict reason={reasonOf(refusal.stored)} stored={refusal.stored} own={text}>
          {!isFromFile(refusal.stored) && (
            <button type="button" onClick={() => run(() => save(refusal.stored))}>
              {refusal.stored ? 'Replace it with my version' : 'Save my version again'}
            </button>
          )}
          <button type="button" onClick={() => reload(false)}>
            Discard my version
          </button>
        </Conflict>
      )}
      <div class="controls config-toolbar">
        <ButtonGroup label="Show as" options={['Lists', 'YAML']} chosen={tab} onChoice={chooseTab} />
        {mayChange && text && (
          <button
            type="button"
            onClick={() =>
              download('notifications.yml', withPlainMasks(isEditable ? withOwnerLine(text) : text))
            }
          >
            Export
          </button>
        )}
        {base?.text && !unsaved && (
          <button
            type="button"
            onClick={() => run(async () => download('alertmanager.yml', (await fetchInForce()).original))}
          >
            Export for Alertmanager
          </button>
        )}
        <div class="controls dash-actions">
          <span role="status">{unsaved ? 'Not saved yet.' : isJustSaved && 'Saved.'}</span>
          {unsaved && !refusal && (
            <>
              <button type="button" onClick={() => confirm('Discard your changes?') && reload(false)}>
                Discard
              </button>
              <button type="button" class="main" onClick={() => run(() => save(base))}>
                Save
              </button>
            </>
          )}
        </div>
      </div>
      {error && <ErrorMessage error={error} />}
      {/* What is typed during a save would be lost with the draft. */}
      <div class="config" inert={isBusy}>
        {tab === 'Lists' && <Findings check={check} onLine={showLine} />}
        {tab === 'YAML' ? (
          <>
            <YamlField
              label="Notification configuration as YAML"
              onChange={isEditable ? change : undefined}
              checked={check.checked}
              {...{ text, place }}
            />
            <Findings check={check} onLine={showLine} />
            {isEditable && (
              <p class="help faint">
                This is Alertmanager’s format. <code>{'<secret>#…'}</code> stands for a stored secret, and
                keeps it wherever you move it. Comments are not stored.
              </p>
            )}
          </>
        ) : typeof config === 'string' ? (
          <Empty>{config} Edit the configuration as YAML.</Empty>
        ) : (
          <>
            <Receivers
              testing={!mayChange ? 'forbidden' : unsaved ? 'unsaved' : 'allowed'}
              hasFragments={fragments.length > 0}
              {...{ config, editing }}
            />
            <Routes {...{ config, editing }} />
            <People {...{ config, editing }} />
          </>
        )}
        <Fragments fragments={fragments} />
        {templates.length > 0 && (
          <p class="help faint">These template files are kept, but not exported: {templates.join(', ')}.</p>
        )}
      </div>
      {dialog}
    </>
  );
}

function Loaded(props: Omit<EditorProps, 'stored' | 'fragments'>) {
  const { data, error } = useRequest('config', async (signal) => {
    if (props.mayChange) {
      // Ignore a failure, because a login with only the role `rules` may change the configuration, but may
      // not read the status.
      const inForce = fetchInForce(signal).catch(() => undefined);
      return { stored: await fetchConfig(props.tenant, signal), fragments: (await inForce)?.fragments ?? [] };
    }
    const { original, fragments = [] } = await fetchInForce(signal);
    return { stored: { text: original, etag: '', templates: {}, isFromWebUi: false }, fragments };
  });
  return (
    <>
      {error && <ErrorMessage error={error} />}
      {data ? <Editor {...data} {...props} /> : !error && <Placeholder height={240} />}
    </>
  );
}

export function Configuration() {
  const tenant = useShownTenant();
  // Until the login is known, assume that changes are allowed. The request fails if a login is needed.
  const mayChange = useMayChangeRules() ?? true;
  const [tab, onTab] = useState<Tab>('Lists');
  const [{ loads, isJustSaved }, setLoads] = useState({ loads: 0, isJustSaved: false });
  const onReload = (isSaved: boolean) => setLoads({ loads: loads + 1, isJustSaved: isSaved });
  return (
    <Loaded key={`${loads} ${mayChange}`} {...{ tenant, mayChange, tab, onTab, isJustSaved, onReload }} />
  );
}
