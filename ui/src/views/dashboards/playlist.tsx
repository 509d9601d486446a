// Shows dashboards in turn. The URL is the playlist: `play` is the interval, and `item` or the filters of the list choose them.

import { useEffect, useState } from 'preact/hooks';
import { Empty, ErrorMessage, Notes, Placeholder } from '../../components';
import { matching } from '../../dashboard/catalogue';
import { listDashboards } from '../../dashboard/requests';
import { useRequest } from '../../query';
import { durationMs } from '../../time';
import { useUrlState } from '../../url_state';
import { isAnyAwaited, useAwaited } from './awaited';
import { Dashboard } from './dashboard';

const MIN_MS = 5_000;
const MAX_MS = 86_400e3;
/** A dashboard that is still without values stays for at most this many more intervals. */
const MAX_WAITS = 3;

export function Playlist() {
  const { params } = useUrlState();
  const everyMs = durationMs(params.get('play') || '1m') ?? 0;
  const isValid = everyMs >= MIN_MS && everyMs <= MAX_MS;
  const [turn, setTurn] = useState(0);
  useEffect(() => {
    if (!isValid) return;
    let waits = 0;
    const timer = setInterval(() => {
      // The playlist waits for the values, because with a slow node it would otherwise never show any.
      if (isAnyAwaited() && ++waits <= MAX_WAITS) return;
      waits = 0;
      setTurn((before) => before + 1);
    }, everyMs);
    return () => clearInterval(timer);
  }, [everyMs]);
  // Each turn lists the dashboards again, so that an unattended screen follows changes of tags. While listing
  // fails, the current dashboard stays.
  const { data, error, loading } = useRequest(`dashboards ${turn}`, async (signal) => ({
    all: await listDashboards(signal),
    turn,
  }));
  // The playlist waits for this request too, because the next turn would abort it.
  useAwaited(loading);
  if (!isValid) return <Empty>The interval “{params.get('play')}” must be a duration from 5s to 1d.</Empty>;
  if (!data) return error ? <ErrorMessage error={error} /> : <Placeholder height={300} />;
  const { all } = data;
  const found = matching(all, { search: params.get('search') ?? '', tags: params.getAll('tag') });
  const uids = params.has('item')
    ? params.getAll('item').filter((item) => all.some(({ uid }) => uid === item))
    : found.map(({ uid }) => uid);
  const uid = uids[data.turn % uids.length];
  return (
    <>
      <Notes
        notes={error ? [`The playlist waits until the dashboards can be listed: ${error.message}`] : []}
      />
      {uid ? <Dashboard key={uid} uid={uid} isPlayed /> : <Empty>No dashboard matches this playlist.</Empty>}
    </>
  );
}
