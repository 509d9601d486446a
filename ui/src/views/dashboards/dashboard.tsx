// One dashboard: its title, links and variables above its panels.

import { useEffect, useMemo, useState } from 'preact/hooks';
import { Empty, ErrorMessage, Notes, Placeholder } from '../../components';
import { text } from '../../dashboard/read';
import { getDashboard, getVersion, type Stored, shownText } from '../../dashboard/requests';
import { urlValuesOf, type Variable } from '../../dashboard/variables';
import { isKiosk } from '../../kiosk';
import { useRequest } from '../../query';
import { IfMayChange } from '../../roles';
import { useStore } from '../../store';
import { useTimeRange } from '../../time';
import { now, urlOf, useUrlState, viewTitle } from '../../url_state';
import { Marks, useAnnotations } from './annotations';
import { useAwaited } from './awaited';
import { timeProblemsOf, useDashboardContext } from './context';
import { checkedOf, draftKeyOf, drafts, hasChanges, sourceWithUid, standInFor, startDraft } from './drafts';
import { useEditing } from './editing';
import { Links } from './links';
import { download, Popup, Star, useAction } from './parts';
import { Picker } from './picker';
import { Sections } from './sections';
import { EarlierVersion, Versions } from './versions';

/** A screen on a wall shows a change of its dashboard after at most this long. */
const KIOSK_RELOAD_MS = 60_000;
const CONVERTED =
  'The file has Grafana’s schema V2. Saving converts it to the Classic schema, in which tabs and nested rows are rows.';

function useDocumentTitle(title: string) {
  useEffect(() => {
    viewTitle.set(title);
    return () => viewTitle.set(undefined);
  }, [title]);
}

/** Offers links to the dashboard. The URL has only the variables that were changed, so these links add the others. */
function Share({ uid, variables }: { uid: string; variables: Variable[] }) {
  const { params } = useUrlState();
  const { from, to, fromMs, toMs } = useTimeRange();
  const shown = variables.filter(({ definition }) => !definition.hidden);
  const pinned = {
    ...Object.fromEntries([...params.keys()].map((name) => [name, params.getAll(name)])),
    ...Object.fromEntries(
      shown.map((variable) => [
        `var-${variable.definition.name}`,
        variable.selected.length > 0 ? urlValuesOf(variable) : '',
      ]),
    ),
    uid,
  };
  const links = {
    'Link with these variables': { from, to },
    'Link with these variables and exact times': {
      from: String(Math.floor(fromMs)),
      to: String(Math.ceil(toMs)),
    },
    'Kiosk mode': { kiosk: '1' },
    'Kiosk mode, fitted to the screen': { kiosk: '1', autofitpanels: '1' },
  };
  return (
    <Popup button="Share">
      {(close) => (
        <div class="dash-menu">
          {Object.entries(links).map(([name, more]) => (
            <a key={name} href={urlOf('dashboards', { ...pinned, ...more })} onClick={close}>
              {name}
            </a>
          ))}
        </div>
      )}
    </Popup>
  );
}

interface LoadedProps {
  stored: Stored;
  isEarlier: boolean;
  isReadOnly: boolean;
  onStored: (stored: Stored) => void;
}

function Loaded({ stored, isEarlier, isReadOnly, onStored }: LoadedProps) {
  const { uid, json, report } = stored;
  const { params } = useUrlState();
  const begun = useStore(drafts).get(draftKeyOf(uid));
  const draft = isReadOnly ? undefined : begun;
  const unedited = useMemo(() => checkedOf(shownText(stored), report), [json]);
  const checked = draft?.current ?? unedited;
  const { dashboard } = checked.model;
  const { context, isLoading, error, choose } = useDashboardContext(uid, dashboard);
  useAwaited(!context && !error);
  const { toolbar, editing } = useEditing(uid, draft, context, onStored);
  const { marks, notes, switches } = useAnnotations(uid, dashboard, context);
  const title = text(dashboard['title'], stored.title);
  const { run, error: editError } = useAction();
  // Editing starts from the newest version, because somebody else may have saved since the page was loaded.
  const edit = async () => {
    const key = draftKeyOf(uid);
    const newest = await getDashboard(uid);
    onStored(newest);
    startDraft(key, newest);
  };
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
          <Star {...{ uid, title }} />
          <Share {...{ uid, variables }} />
          {!draft && <Versions uid={uid} />}
          <button
            type="button"
            onClick={() => download(uid, hasChanges(draft) ? sourceWithUid(checked.model, uid) : json)}
          >
            Export
          </button>
          {!draft && !isReadOnly && (
            <IfMayChange>
              <button type="button" onClick={() => run(edit)}>
                Edit
              </button>
            </IfMayChange>
          )}
        </div>
      </div>
      {about && <p class="faint dash-description">{about}</p>}
      {isEarlier && <EarlierVersion stored={stored} />}
      {editError && <ErrorMessage error={editError} />}
      {toolbar}
      {pickers.length + switches.length > 0 && params.get('_dash.hideVariables') !== 'true' && (
        <div class="controls dash-variables" role="group" aria-label="Variables">
          {pickers.map((variable) => {
            const { name } = variable.definition;
            return <Picker key={name} variable={variable} onChoice={(values) => choose(name, values)} />;
          })}
          {switches}
        </div>
      )}
      {error && <ErrorMessage error={error} />}
      <Notes
        notes={[
          ...(draft && stored.classic ? [CONVERTED] : []),
          ...timeProblemsOf(dashboard),
          ...problems,
          ...notes,
        ]}
      />
      <Marks.Provider value={marks}>
        {context ? <Sections {...{ checked, context, editing }} /> : !error && <Placeholder height={300} />}
      </Marks.Provider>
    </div>
  );
}

export function Dashboard({ uid, isPlayed = false }: { uid: string; isPlayed?: boolean }) {
  const { params } = useUrlState();
  const revision = params.get('revision');
  const period = Math.floor(useStore(now) / KIOSK_RELOAD_MS);
  const { data, error } = useRequest(`${uid} ${isKiosk(params) && period}`, (signal) =>
    revision ? getVersion(uid, revision, signal) : getDashboard(uid, signal),
  );
  const [saved, setSaved] = useState<Stored>();
  const draft = useStore(drafts).get(draftKeyOf(uid));
  const isDeleted = error?.status === 404 && !revision;
  const found = saved && saved.revision >= (data?.revision ?? 0) ? saved : data;
  // A draft stays usable if its dashboard was deleted meanwhile.
  const stored = found ?? (isDeleted && draft ? standInFor(uid, draft) : undefined);
  useAwaited(!stored && !error);
  if (!stored && isDeleted)
    return (
      <Empty>
        <h1>No such dashboard</h1>
        There is none with the uid “<bdi>{uid}</bdi>”. <a href={urlOf('dashboards')}>See all dashboards</a>
      </Empty>
    );
  return (
    <>
      {error && !(isDeleted && saved) && <ErrorMessage error={error} />}
      {stored ? (
        <Loaded
          stored={stored}
          isEarlier={!!revision}
          isReadOnly={!!revision || isPlayed || isKiosk(params)}
          onStored={setSaved}
        />
      ) : (
        !error && <Placeholder height={300} />
      )}
    </>
  );
}
