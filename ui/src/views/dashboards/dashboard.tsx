// One dashboard: its title, links and variables above its panels.

import { useEffect, useMemo, useState } from 'preact/hooks';
import { Empty, ErrorMessage, Notes, Placeholder } from '../../components';
import { text } from '../../dashboard/read';
import { getDashboard, type Stored } from '../../dashboard/requests';
import { useRequest } from '../../query';
import { useStore } from '../../store';
import { urlOf, viewTitle } from '../../url_state';
import { useDashboardContext } from './context';
import { checkedOf, draftKeyOf, drafts, hasChanges, startDraft } from './drafts';
import { sourceWithUid, useEditing } from './editing';
import { Links } from './links';
import { download } from './parts';
import { Picker } from './picker';
import { Sections } from './sections';

function useDocumentTitle(title: string) {
  useEffect(() => {
    viewTitle.set(title);
    return () => viewTitle.set(undefined);
  }, [title]);
}

function Loaded({ stored, onSaved }: { stored: Stored; onSaved: (stored: Stored) => void }) {
  const { uid, json, report } = stored;
  const draft = useStore(drafts).get(draftKeyOf(uid));
  const unedited = useMemo(() => checkedOf(json, report), [json]);
  const checked = draft?.current ?? unedited;
  const { dashboard } = checked.model;
  const { context, isLoading, error, choose } = useDashboardContext(uid, dashboard);
  const { toolbar, editing } = useEditing(uid, draft, context, onSaved);
  const title = text(dashboard['title'], stored.title);
  useDocumentTitle(title);
  const about = [text(dashboard['description']), checked.warnings.join(' ')].join('\n').trim();
  const variables = context?.variables ?? [];
  const pickers = variables.filter(({ definition }) => !definition.hidden);
  const problems = variables.flatMap(({ definition, problem }) =>
    problem ? `Variable $${definition.name}: ${problem}` : [],
  );
  return (
    <div class={`dash ${isLoading ? 'loading' : ''}`}>
      <div class="controls dash-head">
        <h1>
          <bdi>{title}</bdi>
        </h1>
        <div class="controls dash-actions">
          {context && <Links owner={dashboard} scope={context.scope} variables={variables} />}
          <button
            type="button"
            onClick={() => download(uid, hasChanges(draft) ? sourceWithUid(checked.model, uid) : json)}
          >
            Export
          </button>
          {!draft && (
            <button type="button" onClick={() => startDraft(draftKeyOf(uid), stored)}>
              Edit
            </button>
          )}
        </div>
      </div>
      {about && <p class="faint dash-description">{about}</p>}
      {toolbar}
      {pickers.length > 0 && (
        <div class="controls" role="group" aria-label="Variables">
          {pickers.map((variable) => {
            const { name } = variable.definition;
            return <Picker key={name} variable={variable} onChoice={(values) => choose(name, values)} />;
          })}
        </div>
      )}
      {error && <ErrorMessage error={error} />}
      <Notes notes={problems} />
      {context ? <Sections {...{ checked, context, editing }} /> : !error && <Placeholder height={300} />}
    </div>
  );
}

export function Dashboard({ uid }: { uid: string }) {
  const { data, error } = useRequest(uid, (signal) => getDashboard(uid, signal));
  const [saved, setSaved] = useState<Stored>();
  const stored = saved && saved.revision >= (data?.revision ?? 0) ? saved : data;
  if (!stored && error?.status === 404)
    return (
      <Empty>
        <h1>No such dashboard</h1>
        There is none with the uid “<bdi>{uid}</bdi>”. <a href={urlOf('dashboards')}>See all dashboards</a>
      </Empty>
    );
  return (
    <>
      {error && <ErrorMessage error={error} />}
      {stored ? <Loaded stored={stored} onSaved={setSaved} /> : !error && <Placeholder height={300} />}
    </>
  );
}
