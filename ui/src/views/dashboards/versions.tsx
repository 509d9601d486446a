// The earlier versions of a dashboard, and going back to one.

import { ErrorMessage, Placeholder, StatusIcon } from '../../components';
import {
  getDashboard,
  listVersions,
  type Stored,
  type Summary,
  saveDashboard,
} from '../../dashboard/requests';
import { useRequest } from '../../query';
import { IfMayChange } from '../../roles';
import { currentZone, timeText } from '../../time';
import { navigate, urlOf } from '../../url_state';
import { Popup, useAction } from './parts';

export const savedText = ({ updatedAt, updatedBy }: Summary) =>
  `${timeText(Date.parse(updatedAt), currentZone()).slice(0, 16)}${updatedBy && ` by ${updatedBy}`}`;

function VersionList({ uid, close }: { uid: string; close: () => void }) {
  const { data, error } = useRequest(uid, (signal) => listVersions(uid, signal));
  if (!data) return error ? <ErrorMessage error={error} /> : <Placeholder height={60} />;
  return (
    <div class="dash-menu">
      {data.map((version, at) => (
        <a
          key={version.revision}
          href={urlOf('dashboards', { uid, revision: at > 0 ? String(version.revision) : undefined })}
          onClick={close}
        >
          Version {version.revision}, {savedText(version)}
          {at === 0 && <span class="faint"> (current)</span>}
        </a>
      ))}
      {data.length === 1 && <p class="dash-text">Each save keeps the version that it replaces.</p>}
    </div>
  );
}

export const Versions = ({ uid }: { uid: string }) => (
  <Popup button="Versions">{(close) => <VersionList {...{ uid, close }} />}</Popup>
);

/**
 * Says that an earlier version is shown, and offers to restore it. Restoring is an ordinary save, so the
 * current version stays in the history.
 */
export function EarlierVersion({ stored }: { stored: Stored }) {
  const { uid } = stored;
  const { run, error } = useAction();
  const restore = async () => {
    await saveDashboard(stored.json, (await getDashboard(uid)).revision);
    navigate(urlOf('dashboards', { uid }));
  };
  return (
    <>
      <div class="note warn">
        <StatusIcon state="warn" />
        <div>
          This is the version of {savedText(stored)}.{' '}
          <a href={urlOf('dashboards', { uid })}>Show the current one</a>
        </div>
        <IfMayChange>
          <button type="button" onClick={() => run(restore)}>
            Restore this version
          </button>
        </IfMayChange>
      </div>
      {error && <ErrorMessage error={error} />}
    </>
  );
}
