// The list of a tenant's dashboards.

import { useLayoutEffect, useState } from 'preact/hooks';
import { Empty, ErrorMessage, Placeholder, Search } from '../../components';
import { FOLDER, folderOf, matching, plainTags, useStarred } from '../../dashboard/catalogue';
import { newDashboard } from '../../dashboard/edit';
import { sourceOf } from '../../dashboard/model';
import { text } from '../../dashboard/read';
import { deleteDashboard, listDashboards, type Summary, saveDashboard } from '../../dashboard/requests';
import { grouped } from '../../dashboard/transformations/columns';
import { useRequest } from '../../query';
import { IfMayChange } from '../../roles';
import { timeControls } from '../../time';
import { navigate, setParams, toggled, urlOf, useUrlState } from '../../url_state';
import { draftKeyOf, drafts, hasChanges, startDraft } from './drafts';
import { TextField } from './fields';
import { ImportDialog } from './import';
import { FormDialog, Star } from './parts';
import { savedText } from './versions';

/**
 * The maximum number of dashboards in a playlist. With more, a round would take hours, and the playlist's URL
 * would be too long.
 */
const MAX_PLAYED = 50;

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
    drafts.put(key, undefined);
    onClose();
  };
  return (
    <FormDialog title="Delete the dashboard?" action="Delete" onSubmit={remove} onClose={onClose}>
      <p>
        “<bdi>{summary.title}</bdi>” and its earlier versions will be deleted for everybody. This can’t be
        undone.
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
  const { uid, title, tags } = summary;
  return (
    <li>
      <Star {...{ uid, title }} />
      <div>
        <a href={urlOf('dashboards', { uid })}>
          <bdi>{title}</bdi>
        </a>
        {hasChanges(drafts.get().get(draftKeyOf(uid))) && <b>has unsaved changes</b>}
        {plainTags(tags).map((tag) => (
          <Tag key={tag} tag={tag} />
        ))}
      </div>
      <span class="faint wide">{savedText(summary)}</span>
      <IfMayChange>
        <button type="button" class="link" aria-label={`Delete ${title}`} onClick={onDelete}>
          Delete
        </button>
      </IfMayChange>
    </li>
  );
}

interface Group {
  title: string;
  entries: Summary[];
  /** The parameters of a playlist that shows the group's dashboards. */
  chosen: Record<string, string | string[] | undefined>;
}

/** The favourites, the folders by name, and the dashboards without a folder. */
function groupsOf(found: Summary[], starred: string[], filter: { search: string; tags: string[] }): Group[] {
  const byUid = (entries: Summary[]) => ({ entries, chosen: { item: entries.map(({ uid }) => uid) } });
  const byTags = (...more: string[]) => ({
    tag: [...filter.tags, ...more],
    search: filter.search || undefined,
  });
  const folders = grouped(found, ({ tags }) => folderOf(tags));
  const names = [...folders.keys()].filter(Boolean).sort((a, b) => a.localeCompare(b));
  const others = byUid(folders.get('') ?? []);
  const groups = [
    { title: 'Favourites', ...byUid(found.filter(({ uid }) => starred.includes(uid))) },
    ...names.map((title) => ({ title, entries: folders.get(title) ?? [], chosen: byTags(FOLDER + title) })),
    names.length > 0
      ? { title: 'Without a folder', ...others }
      : { title: 'All dashboards', ...others, chosen: byTags() },
  ];
  return groups.filter(({ entries }) => entries.length > 0);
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
  const chosenTags = params.getAll('tag');
  const filter = { search: params.get('search') ?? '', tags: chosenTags };
  const found = all && matching(all, filter);
  const starred = useStarred();
  return (
    <>
      <h1>Dashboards</h1>
      <div class="controls">
        <Search param="search" label="Search titles, folders and tags" />
        {chosenTags.map((tag) => (
          <Tag key={tag} tag={tag} />
        ))}
        <IfMayChange>
          <div class="controls dash-actions">
            <button type="button" onClick={() => setDialog('import')}>
              Import
            </button>
            <button type="button" class="main" onClick={() => setDialog('new')}>
              New dashboard
            </button>
          </div>
        </IfMayChange>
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
      {groupsOf(found ?? [], starred, filter).map(({ title, entries, chosen }) => (
        <section key={JSON.stringify([title, Object.keys(chosen)])} class="dash-group" aria-label={title}>
          <header class="controls">
            <h2>
              <bdi>{title}</bdi>
            </h2>
            {entries.length > 1 && entries.length <= MAX_PLAYED && (
              <a href={urlOf('dashboards', { play: '1m', kiosk: '1', ...chosen })}>Play in turn</a>
            )}
          </header>
          <ul class="sheet dash-list">
            {entries.map((summary) => (
              <Entry key={summary.uid} summary={summary} onDelete={() => setDialog(summary)} />
            ))}
          </ul>
        </section>
      ))}
      {dialog === 'new' && <NewDialog onClose={close} />}
      {dialog === 'import' && <ImportDialog onClose={close} />}
      {typeof dialog === 'object' && <DeleteDialog summary={dialog} onClose={close} />}
    </>
  );
}
