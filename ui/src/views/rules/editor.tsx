// Edits one rule group, as a form or as YAML. The URL says which: a new one, a stored one, or a copy of one.

import { useMemo, useState } from 'preact/hooks';
import { ButtonGroup, Empty, ErrorMessage, Notes, Placeholder } from '../../components';
import { objects, text as textOf } from '../../dashboard/read';
import { useLeaving } from '../../drafts';
import type { Diagnostic } from '../../openapi';
import { useRequest } from '../../query';
import { useMayChangeRules, useShownTenant } from '../../roles';
import { useStore } from '../../store';
import { navigate, urlOf, urlState, useUrlState } from '../../url_state';
import { TextField } from '../dashboards/fields';
import { useAction } from '../dashboards/parts';
import { assertValid, Findings, useCheck } from '../editors/check';
import { Conflict } from '../editors/conflict';
import { type RuleDraft, ruleDrafts, type Version } from '../editors/drafts';
import { groupNameOf, readYaml, storedYaml, withoutFile, writeYaml } from '../editors/yaml';
import { YamlField } from '../editors/yaml_field';
import { GroupForm, newRule } from './form';
import { DEFAULT_NAMESPACE, isEditable, originOf, UI_PREFIX } from './origin';
import { Preview } from './preview';
import { checkGroup, fetchExisting, fetchGroup, type GroupId, type Language, saveGroup } from './requests';

interface EditorRequest extends GroupId {
  action: string;
  query: string;
}

async function firstDraft(request: EditorRequest, signal: AbortSignal): Promise<RuleDraft> {
  const { action, tenant, namespace, name, query, language } = request;
  const fresh = { url: `./rules${location.search}`, tenant, namespace: DEFAULT_NAMESPACE, base: undefined };
  if (action !== 'edit' && action !== 'copy') {
    const rule = newRule(query, language);
    return { ...fresh, text: writeYaml({ name: rule['alert'], rules: [rule] }) };
  }
  if (action === 'edit' && !isEditable(namespace))
    throw new Error(`${originOf(namespace)}: change this group at its source, or copy it.`);
  const stored = await fetchExisting(request, signal);
  if (action === 'edit') return { ...fresh, namespace, text: stored.text, base: { ...stored, name } };
  const copy = { ...storedYaml(stored.text), name: isEditable(namespace) ? `${name} (copy)` : name };
  return { ...fresh, text: writeYaml(copy) };
}

/** A save that was refused: the group's name, and what is stored under it. */
interface Refusal {
  name: string;
  stored: Version | undefined;
}

function reasonOf({ name, stored }: Refusal, { base, namespace }: RuleDraft): string {
  if (!base) return `The namespace “${namespace}” already has a group “${name}”.`;
  return `Somebody else has ${stored ? 'changed' : 'deleted'} this group since you opened it.`;
}

interface EditorProps {
  draftKey: string;
  first: RuleDraft;
  language: Language;
  isCopy: boolean;
}

function Editor({ draftKey, first, language, isCopy }: EditorProps) {
  const unsaved = useStore(ruleDrafts).get(draftKey);
  const draft = unsaved ?? first;
  const { text, tenant, namespace, base } = draft;
  const [tab, setTab] = useState<'Form' | 'YAML'>('Form');
  const [place, setPlace] = useState<Diagnostic>();
  const [refusal, setRefusal] = useState<Refusal>();
  const { run, error, isBusy } = useAction();
  const json = useMemo(() => readYaml(text), [text]);
  const rules = typeof json === 'string' ? undefined : objects(json['rules']);
  const lacksQuery = tab === 'Form' && !!rules?.some((rule) => !textOf(rule['expr']).trim());
  const check = useCheck(lacksQuery ? undefined : text, (now, signal) => checkGroup(language, now, signal));
  const change = (part: Partial<RuleDraft>) => ruleDrafts.put(draftKey, { ...draft, ...part });
  const discard = () => ruleDrafts.put(draftKey, undefined);
  useLeaving(!!unsaved, 'The rule', discard);
  const close = (params = {}) => {
    discard();
    navigate(urlOf('rules', params));
  };
  const save = async (replaced: Version | undefined) => {
    const opened = urlState();
    if (!isEditable(namespace)) throw new Error(`The namespace must begin with “${UI_PREFIX}”.`);
    assertValid(await checkGroup(language, text));
    const name = groupNameOf(text);
    if (base && name !== base.name)
      throw new Error(`The group must keep its name “${base.name}”. To rename it, copy it and delete it.`);
    const id = { tenant, language, namespace, name };
    if (!(await saveGroup(id, text, replaced))) return setRefusal({ name, stored: await fetchGroup(id) });
    if (urlState() === opened) close({ namespace, search: name });
    else discard();
  };
  const append = (name: string, stored: Version) => {
    const theirs = storedYaml(stored.text);
    const both = { ...theirs, rules: [...objects(theirs['rules']), ...(rules ?? [])] };
    change({ text: writeYaml(both), base: { ...stored, name } });
    setRefusal(undefined);
  };
  const rename = (part: Partial<RuleDraft>) => {
    // Clear the refusal if the group now has another name or namespace, because it no longer applies.
    if (!base && (part.namespace || groupNameOf(part.text ?? text) !== refusal?.name)) setRefusal(undefined);
    change(part);
  };
  const submit = (event: Event) => {
    event.preventDefault();
    run(() => save(base));
  };
  const showLine = (found: Diagnostic) => {
    setTab('YAML');
    setPlace({ ...found });
  };
  const stored = refusal?.stored;
  return (
    <>
      <h1>{base ? `Edit the group “${base.name}”` : isCopy ? 'Copy a rule group' : 'New rule'}</h1>
      {isCopy && <Notes notes={['The original stays. Until you remove it, both groups are evaluated.']} />}
      {refusal && (
        <Conflict reason={reasonOf(refusal, draft)} stored={stored} own={text}>
          {!base && stored && rules && (
            <button type="button" onClick={() => run(() => append(refusal.name, stored))}>
              Add my rules to it
            </button>
          )}
          <button type="button" onClick={() => run(() => save(stored))}>
            {stored ? 'Replace it with my version' : 'Save my version again'}
          </button>
          <button type="button" onClick={() => close()}>
            Discard my version
          </button>
        </Conflict>
      )}
      <div class="rule-editor">
        <form
          class="sheet dash-form editor-form"
          aria-label="Rule group"
          aria-busy={isBusy}
          onSubmit={submit}
        >
          <ButtonGroup
            label="Edit as"
            options={['Form', 'YAML']}
            chosen={tab}
            onChoice={(chosen) => {
              setTab(chosen);
              setPlace(undefined);
            }}
          />
          {/* What is typed during a save would be lost with the draft. */}
          <div class="dash-form" inert={isBusy} key={base?.etag}>
            {tab === 'YAML' ? (
              <YamlField
                label="Rule group as YAML"
                onChange={(typed) => rename({ text: withoutFile(typed) })}
                checked={check.checked}
                {...{ text, place }}
              />
            ) : typeof json === 'string' ? (
              <Empty>{json} Edit the group as YAML.</Empty>
            ) : (
              <GroupForm
                onChange={(changed) => rename({ text: writeYaml(changed) })}
                isStored={!!base}
                {...{ json, language }}
              />
            )}
            {tab === 'YAML' && (
              <p class="faint">This is one group of a rule file. Comments are not stored.</p>
            )}
            {!base && (
              <TextField
                label="Namespace"
                required
                value={namespace}
                onInput={(typed) => rename({ namespace: typed })}
              />
            )}
          </div>
          <Findings check={check} onLine={showLine} />
          {error && <ErrorMessage error={error} />}
          <div class="buttons">
            <a class="button" href={urlOf('rules')}>
              Cancel
            </a>
            <button type="submit" class="main">
              Save
            </button>
          </div>
        </form>
        <section class="sheet rule-preview" aria-label="Preview">
          <h2>Preview</h2>
          {lacksQuery ? (
            <Empty>Enter a query to see when the rule would have fired.</Empty>
          ) : check.checked?.errors.length === 0 ? (
            <Preview key={text} onLeave={() => change({})} {...{ language, text }} />
          ) : check.checked || check.error ? (
            <Empty>The preview needs a group without errors.</Empty>
          ) : (
            <Placeholder height={160}>Checking…</Placeholder>
          )}
        </section>
      </div>
    </>
  );
}

function Opened({ request, draftKey }: { request: EditorRequest; draftKey: string }) {
  const unsaved = useStore(ruleDrafts).get(draftKey);
  const { data, error } = useRequest('group', (signal) => firstDraft(request, signal));
  // A draft stays usable if its group was deleted meanwhile.
  const first = data ?? unsaved;
  if (first)
    return <Editor language={request.language} isCopy={request.action === 'copy'} {...{ draftKey, first }} />;
  return (
    <>
      <h1>Rules</h1>
      {error ? <ErrorMessage error={error} /> : <Placeholder height={320} />}
    </>
  );
}

export function RuleEditor() {
  const { params } = useUrlState();
  const param = (name: string) => params.get(name) ?? '';
  const request: EditorRequest = {
    ...{ action: param('action'), query: param('q') },
    ...{ tenant: useShownTenant(), namespace: param('namespace'), name: param('group') },
    language: param('language') === 'logql' ? 'logql' : 'promql',
  };
  const draftKey = JSON.stringify(request);
  if (useMayChangeRules() !== false) return <Opened key={draftKey} {...{ request, draftKey }} />;
  return (
    <>
      <h1>Rules</h1>
      <Empty>
        Changing rules needs the role <code>rules</code> in this tenant.
      </Empty>
    </>
  );
}
