// The result of a range vector such as `up[1m]`: the stored samples with their own timestamps.

import { useMemo, useState } from 'preact/hooks';
import { ApiError, type ApiResponse, type Labels } from '../../api';
import { Empty, ErrorMessage, Notes, Placeholder, Search } from '../../components';
import { LabelList } from '../../labels';
import { listedOf, type NativeHistogram } from '../../matrix';
import type { Series } from '../../openapi';
import { requestQuery, useRequest } from '../../query';
import { fullName } from '../../series';
import { type Column, Table } from '../../table';
import { clockText, dayText, type TimeRange, timeText } from '../../time';
import { count, plural } from '../../units';
import { useUrlState } from '../../url_state';
import type { Zone } from '../../zone';
import { paramOf } from './choices';
import { saveCsv } from './download';
import { bucketsOf, type Sample, samplesCsv, samplesOf } from './samples';

/**
 * The largest response that is read, which holds about a million samples. Unlike a chart, a range vector has
 * no step that would bound it.
 */
const MAX_BYTES = 32 << 20;
/** Browsers limit the height of a table. */
const MAX_ROWS = 100_000;

interface Row extends Sample {
  labels: Labels;
  /** The time since the series' previous sample. */
  gapMs: number | undefined;
}

async function boundedText({ body }: Response): Promise<string> {
  const chunks: BlobPart[] = [];
  const reader = body?.getReader();
  for (let bytes = 0; bytes <= MAX_BYTES;) {
    const chunk = (await reader?.read())?.value;
    if (!chunk) return new Blob(chunks).text();
    chunks.push(chunk);
    bytes += chunk.length;
  }
  await reader?.cancel();
  throw new ApiError(
    0,
    `These samples take more than ${MAX_BYTES >> 20} MiB. Choose a shorter range or fewer series.`,
  );
}

function rowsOf(all: Series[]): Row[] {
  const rows: Row[] = [];
  for (const series of all) {
    let before: number | undefined;
    for (const sample of samplesOf(series)) {
      if (rows.length === MAX_ROWS) return rows;
      rows.push({
        ...sample,
        labels: series.metric,
        gapMs: before === undefined ? before : sample.ms - before,
      });
      before = sample.ms;
    }
  }
  return rows;
}

const stampText = (ms: number, zone: Zone) =>
  `${clockText(ms, zone)}.${new Date(ms).toISOString().slice(-4, -1)}`;

const columnsOf = (zone: Zone): Column<Row>[] => [
  {
    title: 'Series',
    cell: ({ labels }) => (
      <span class="series" title={fullName(labels)}>
        <LabelList labels={labels} />
      </span>
    ),
  },
  {
    title: 'Time',
    cell: ({ ms }) => (
      <span title={`Unix time ${ms / 1e3}`}>
        <span class="wide">{dayText(ms, zone)} </span>
        {stampText(ms, zone)}
      </span>
    ),
    by: ({ ms }) => ms,
  },
  {
    title: 'Since previous',
    cell: ({ gapMs }) => gapMs !== undefined && <span class="faint">{gapMs / 1e3} s</span>,
    by: ({ gapMs }) => gapMs ?? Number.NaN,
    figures: true,
    wide: true,
  },
  {
    title: 'Value',
    cell: ({ value }) => (typeof value === 'string' ? value : `count ${value.count}, sum ${value.sum}`),
    by: ({ value }) => Number((typeof value === 'string' ? value : value.count).replace('Inf', 'Infinity')),
    figures: true,
  },
];

function Buckets({ histogram }: { histogram: NativeHistogram }) {
  const rows = useMemo(() => bucketsOf(histogram), [histogram]);
  return (
    <div class="buckets">
      <Table
        caption="Buckets"
        rows={rows}
        columns={[
          { title: 'Bucket', cell: ({ range }) => range },
          { title: 'Count', cell: (bucket) => bucket.count, figures: true },
        ]}
      />
    </div>
  );
}

function SampleTable({ rows, zone }: { rows: Row[]; zone: Zone }) {
  const [picked, pick] = useState<Row>();
  const isPicked = (row: Row) => row.ms === picked?.ms && fullName(row.labels) === fullName(picked.labels);
  const shown = rows.find(isPicked) ?? rows.find(({ value }) => typeof value !== 'string');
  return (
    <>
      <Table
        caption="Samples"
        columns={columnsOf(zone)}
        rows={rows}
        maxHeight={shown ? 376 : 716}
        onRow={pick}
        isMarked={(row) => row === shown}
      />
      {shown && (
        <p class="only">
          <LabelList labels={shown.labels} max={5_000} /> at {stampText(shown.ms, zone)}
        </p>
      )}
      {shown && typeof shown.value !== 'string' && <Buckets histogram={shown.value} />}
    </>
  );
}

export function RawSamples({
  expression,
  index,
  time,
}: {
  expression: string;
  index: number;
  time: TimeRange;
}) {
  const { params } = useUrlState();
  const wanted = { query: expression, time: time.toMs / 1e3, read: params.get('read') ?? undefined };
  const { data, error, loading } = useRequest(
    JSON.stringify([wanted, params.get('tenant')]),
    async (signal) => {
      const text = await boundedText(await requestQuery('query', wanted, { signal }));
      return JSON.parse(text) as ApiResponse<{ result: Series[] }>;
    },
  );
  const filter = params.get(paramOf('filter', index)) ?? '';
  const listed = useMemo(() => listedOf(data?.data.result ?? [], { filter }), [data, filter]);
  const rows = useMemo(() => rowsOf(listed), [listed]);
  if (error) return <ErrorMessage error={error} />;
  if (!data) return <Placeholder height={320} />;
  const total = listed.reduce(
    (sum, { values = [], histograms = [] }) => sum + values.length + histograms.length,
    0,
  );
  return (
    <>
      <Notes notes={[...(data.warnings ?? []), ...(data.infos ?? [])]} />
      <div class={`controls ${loading ? 'loading' : ''}`}>
        <p class="facts faint">
          {plural(total, 'sample')} of {plural(listed.length, 'series', 'series')}, evaluated at{' '}
          {timeText(time.toMs, time.zone)}
          {total > rows.length && `. The table has the first ${count(rows.length)}; the CSV file has all.`}
        </p>
        <Search param={paramOf('filter', index)} label="Filter series" />
        <button type="button" onClick={() => saveCsv(samplesCsv(listed))}>
          Download CSV
        </button>
      </div>
      {rows.length > 0 ? (
        <SampleTable rows={rows} zone={time.zone} />
      ) : (
        <Empty>
          {filter ? 'No series match this filter.' : 'No samples. Try a longer range in the brackets.'}
        </Empty>
      )}
    </>
  );
}
