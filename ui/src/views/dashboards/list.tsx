// The list of a tenant's dashboards.

import { useLayoutEffect, useState } from 'preact/hooks';
import { Empty, ErrorMessage, Placeholder, Search } from '../../components';
import { newDashboard } from '../../dashboard/edit';
import { sourceOf } from '../../dashboard/model';
import { text } from '../../dashboard/read';
import { deleteDashboard, listDashboards, type Summary, saveDashboard } from '../../dashboard/requests';
import { useRequest } from '../../query';
import { currentZone, timeControls, timeText } from '../../time';
import { navigate, setParams, toggled, urlOf, useUrlState } from '../../url_state';
import { draftKeyOf, drafts, hasChanges, setDraft, startDraft } from './drafts';
import { ImportDialog } from './import';
import { FormDialog, TextField } from './parts';

function NewDialog({ onClose }: { onClose: () => void }) {
  const [title, setTitle] = useState('');
  const create = async () => {
    const model = newDashboard(title.trim());
    const key = draftKeyOf(text(model.dashboard['uid']));
    const stored = await saveDashboard(sourceOf(model), 0);
    startDraft(key, stored);
    navigate(urlOf('dashboards', { uid: stored.uid }));
  };
  return (
    <FormDialog title="New dashboard" action="Create" onSubmit={create} onClose={onClose}>
      <TextField label="Title" required value={title} onInput={setTitle} />
    </FormDialog>
  );
}

function DeleteDialog({ summary, onClose }: { summary: Summary; onClose: () => void }) {
  const remove = async () => {
    const key = draftKeyOf(summary.uid);
    await deleteDashboard(summary.uid);
    setDraft(key, undefined);
    onClose();
  };
  return (
    <FormDialog title="Delete the dashboard?" action="Delete" onSubmit={remove} onClose={onClose}>
      <p>
        “<bdi>{summary.title}</bdi>” will be deleted for everybody. This can’t be undone.
      </p>
    </FormDialog>
  );
}

function Tag({ tag }: { tag: string }) {
  const isChosen = useUrlState().params.getAll('tag').includes(tag);
  return (
    <button
      type="button"
      class="dash-tag"
      aria-pressed={isChosen}
      onClick={() => setParams(toggled('tag', tag))}
    >
      {tag}
    </button>
  );
}

function Entry({ summary, onDelete }: { summary: Summary; onDelete: () => void }) {
  const { uid, title, tags, updatedAt, updatedBy } = summary;
  const zone = currentZone();
  return (
    <li>
      <div>
        <a href={urlOf('dashboards', { uid })}>
          <bdi>{title}</bdi>
        </a>
        {hasChanges(drafts.get().get(draftKeyOf(uid))) && <b>has unsaved changes</b>}
        {[...new Set(tags)].filter(Boolean).map((tag) => (
          <Tag key={tag} tag={tag} />
        ))}
      </div>
      <span class="faint wide">
        {timeText(Date.parse(updatedAt), zone).slice(0, 16)}
        {updatedBy && ` by ${updatedBy}`}
      </span>
      <button type="button" class="link" aria-label={`Delete ${title}`} onClick={onDelete}>
        Delete
      </button>
    </li>
  );
}

export function DashboardList() {
  const { params } = useUrlState();
  const [dialog, setDialog] = useState<'new' | 'import' | Summary>();
  const [closed, setClosed] = useState(0);
  const { data: all, error } = useRequest(`dashboards ${closed}`, listDashboards);
  useLayoutEffect(() => {
    timeControls.set(false);
    return () => timeControls.set(true);
  }, []);
  const close = () => {
    setDialog(undefined);
    setClosed(closed + 1);
  };
  const words = (params.get('search') ?? '').toLowerCase().split(/\s+/);
  const chosenTags = params.getAll('tag');
  const found = all?.filter(({ title, tags }) => {
    const searched = [title, ...tags].join(' ').toLowerCase();
    return words.every((word) => searched.includes(word)) && chosenTags.every((tag) => tags.includes(tag));
  });
  return (
    <>
      <h1>Dashboards</h1>
      <div class="controls">
        <Search param="search" label="Search titles and tags" />
        {chosenTags.map((tag) => (
          <Tag key={tag} tag={tag} />
        ))}
        <div class="controls dash-actions">
          <button type="button" onClick={() => setDialog('import')}>
            Import
          </button>
          <button type="button" class="main" onClick={() => setDialog('new')}>
            New dashboard
          </button>
        </div>
      </div>
      {error && <ErrorMessage error={error} />}
      {!found && !error && <Placeholder height={160} />}
      {found?.length === 0 && (
        <Empty>
          {all?.length
            ? 'No dashboard matches.'
            : 'There are no dashboards yet. Import one from Grafana, create one, or save a chart in Explore.'}
        </Empty>
      )}
      {!!found?.length && (
        <ul class="sheet dash-list">
          {found.map((summary) => (
            <Entry key={summary.uid} summary={summary} onDelete={() => setDialog(summary)} />
          ))}
        </ul>
      )}
      {dialog === 'new' && <NewDialog onClose={close} />}
      {dialog === 'import' && <ImportDialog onClose={close} />}
      {typeof dialog === 'object' && <DeleteDialog summary={dialog} onClose={close} />}
    </>
  );
}
