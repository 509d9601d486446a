// The lines of one stream before and after a line, whatever the query's filters are.

import { useEffect, useMemo } from 'preact/hooks';
import { ApiError } from '../../api';
import { ErrorMessage, IconButton, Placeholder, useModal } from '../../components';
import { LineList } from '../../logs/line_list';
import { nsOf } from '../../logs/lines';
import { visible } from '../../logs/text';
import { shortened } from '../../series';
import { useTimeRange } from '../../time';
import { setParams, useUrlState } from '../../url_state';
import { type PagedLines, usePagedLines } from './paging';
import { checksumOf, optionsOf } from './state';

const PAGE_LINES = 50;
const AROUND_NS = nsOf(86_400e3);

function More({ paged: { rest, loadMore }, what }: { paged: PagedLines; what: 'earlier' | 'later' }) {
  if (rest === 'nothing') return <p class="faint">The stream has no {what} lines within a day.</p>;
  if (rest === 'beyond the limit') return <p class="faint">No more lines fit.</p>;
  return (
    <p>
      <button type="button" class="link" onClick={() => loadMore(4 * PAGE_LINES)}>
        Show {what} lines
      </button>
      {rest instanceof ApiError && <span role="alert"> {rest.message}</span>}
    </p>
  );
}

/** `id` is the time of the line and the checksum of its text. */
export function Context({ id, stream: query }: { id: string; stream: string }) {
  const dialog = useModal();
  const { zone } = useTimeRange();
  const options = optionsOf(useUrlState().params);
  const [, time = '0', checksum] = /^(\d{1,19})(?:-(\w+))?$/.exec(id) ?? [];
  const atNs = BigInt(time);
  const [earlier, later] = [
    { startNs: atNs - AROUND_NS, endNs: atNs },
    { startNs: atNs, endNs: atNs + AROUND_NS },
  ];
  const before = usePagedLines(id, { query, span: earlier, order: 'newest-first' }, PAGE_LINES);
  const after = usePagedLines(id, { query, span: later, order: 'oldest-first' }, PAGE_LINES + 1);
  const lines = useMemo(
    () => before.lines && after.lines && [...before.lines].reverse().concat(after.lines),
    [before.lines, after.lines],
  );
  const exact = useMemo(
    () => after.lines?.find(({ timeNs, text }) => timeNs === atNs && checksumOf(text) === checksum),
    [after.lines],
  );
  // Many lines can have the same time, so the wanted line may be on a later page.
  const mayFollow = !exact && after.lines?.at(-1)?.timeNs === atNs && after.rest === 'more';
  useEffect(() => {
    if (mayFollow) after.loadMore();
  }, [mayFollow, after.lines]);
  // If no checksum matches, mark the first line with this time, because the query may have changed the line's
  // text.
  const marked = exact ?? after.lines?.find(({ timeNs }) => timeNs === atNs);
  const error = before.error ?? after.error;
  return (
    <dialog
      ref={dialog}
      class="line-context"
      aria-labelledby="context-title"
      onClose={() => setParams({ context: undefined, stream: undefined })}
    >
      <header>
        <h2 id="context-title">Context</h2>
        <code>{visible(shortened(query, 200))}</code>
        <IconButton icon="close" label="Close" onClick={() => dialog.current?.close()} />
      </header>
      {error && <ErrorMessage error={error} />}
      {!error && !lines && <Placeholder height={240} />}
      {lines && (
        <>
          <More paged={before} what="earlier" />
          <LineList {...options} {...{ lines, zone, marked }} label="Lines of the stream" />
          <More paged={after} what="later" />
        </>
      )}
    </dialog>
  );
}
