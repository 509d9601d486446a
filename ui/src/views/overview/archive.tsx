// How much data is local and how much is in the archive, what is lost there, and what the nodes read from it.

import { get } from '../../api';
import { ErrorMessage, type State, StatusIcon } from '../../components';
import type { ArchivedSignal, ArchiveReads, ArchiveStatus, LostItem } from '../../openapi';
import { usePolled } from '../../polling';
import { type Column, Table } from '../../table';
import { durationText, lengthText } from '../../time';
import { count, formatValue, plural } from '../../units';

/** Each poll asks a replica of every group. */
const POLL_MS = 10_000;

const bytes = (value: number) => formatValue(value, 'bytes');

const SIGNALS: Column<ArchivedSignal>[] = [
  { title: 'Signal', cell: ({ signal }) => signal },
  {
    title: 'Local retention',
    cell: ({ localRetentionMs }) => (localRetentionMs ? durationText(localRetentionMs) : 'off'),
    figures: true,
    wide: true,
  },
  { title: 'Local', cell: ({ localBytes }) => bytes(localBytes), figures: true },
  { title: 'Archived', cell: ({ archivedBytes }) => bytes(archivedBytes), figures: true },
  {
    title: 'Due for',
    cell: ({ overdueMs }) => (overdueMs ? lengthText(overdueMs) : '–'),
    figures: true,
    wide: true,
  },
  {
    title: 'Deletions to rewrite',
    cell: ({ pendingDeletions }) => count(pendingDeletions),
    figures: true,
    wide: true,
  },
];

function hitsText({ cacheHits, cacheMisses }: ArchiveReads): string {
  const lookups = cacheHits + cacheMisses;
  return lookups ? `${Math.floor((cacheHits / lookups) * 100)} %` : '–';
}

const READS: Column<ArchiveReads>[] = [
  { title: 'Node', cell: ({ node }) => node },
  { title: 'Requests', cell: ({ requests }) => count(requests), figures: true },
  { title: 'Failed', cell: ({ failedRequests }) => count(failedRequests), figures: true },
  { title: 'Read', cell: ({ readBytes }) => bytes(readBytes), figures: true, wide: true },
  {
    title: 'Cache',
    cell: ({ cacheBytes, cacheCapacityBytes }) => `${bytes(cacheBytes)} of ${bytes(cacheCapacityBytes)}`,
    figures: true,
    wide: true,
  },
  { title: 'Cache hits', cell: hitsText, figures: true },
];

const LOST: Column<LostItem>[] = [
  { title: 'Item', cell: ({ name }) => name },
  { title: 'Size', cell: (item) => bytes(item.bytes), figures: true, wide: true },
  { title: 'Problem', cell: ({ problem }) => problem },
];

function Notice({ state, text }: { state: State; text: string }) {
  return (
    <p class="outcome">
      <StatusIcon state={state} />
      <span>{text}</span>
    </p>
  );
}

function Notices({ signal: { signal, isBehind, overdueMs, missingGroups } }: { signal: ArchivedSignal }) {
  const behind = `Archiving is behind: ${signal} have been due for ${lengthText(overdueMs)}.`;
  const missing = `The figures of ${signal} lack ${plural(missingGroups.length, 'group')}, of which no replica has responded.`;
  return (
    <>
      {isBehind && <Notice state="warn" text={behind} />}
      {missingGroups.length > 0 && <Notice state="unknown" text={missing} />}
    </>
  );
}

function Lost({ status: { lost, lostItems, lostBytes } }: { status: ArchiveStatus }) {
  const rest = lostItems > lost.length ? ` The table has the first ${lost.length}.` : '';
  const text = `Objects are missing or damaged in ${plural(lostItems, 'item')} (${bytes(lostBytes)}). Queries that need this data fail, and nothing more is archived.${rest}`;
  return (
    <>
      <Notice state="bad" text={text} />
      <Table caption="Lost items" columns={LOST} rows={lost} maxHeight={240} />
    </>
  );
}

export function Archive() {
  const { data, error } = usePolled(POLL_MS, 'archive', (signal) =>
    get<ArchiveStatus>('status/archive', {}, { signal }),
  );
  // An unreachable node (status 0) is not reported here, because the overview already reports it.
  if (error) return error.status === 0 ? null : <ErrorMessage error={error} />;
  if (!data?.isUsed) return null;
  return (
    <section class="archive" aria-label="Archive">
      <h2>Archive</h2>
      <p class="faint">
        {data.store
          ? `Data that is older than its local retention has its only copy in ${data.store}.`
          : 'This node can’t read the archive, because store.url is not set.'}{' '}
        The sizes are those of one copy. The reads are counted since the start of each node.
      </p>
      {data.signals.map((signal) => (
        <Notices key={signal.signal} signal={signal} />
      ))}
      {data.lostItems > 0 && <Lost status={data} />}
      <div class="tables">
        <Table caption="Local and archived data" columns={SIGNALS} rows={data.signals} />
        <Table caption="Reads of the archive" columns={READS} rows={data.reads} />
      </div>
    </section>
  );
}
