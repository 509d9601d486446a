// Saves the lines of a query as a file.

import { useEffect, useState } from 'preact/hooks';
import { ApiError } from '../../api';
import { ButtonGroup, ErrorMessage, Notes, useModal } from '../../components';
import { isReadLocally } from '../../local_reads';
import { FORMATS, type Format, recordsOf } from '../../logs/files';
import type { Line } from '../../logs/lines';
import { MAX_PAGE_LINES } from '../../logs/requests';
import { saveFile } from '../../save_file';
import { count, plural } from '../../units';
import { MAX_LINES, type PagedLines } from './paging';

interface ExportProps {
  lines: Line[];
  /** The paged result, which is absent if there are no further lines to load. */
  paged?: PagedLines;
}

function ExportDialog({ lines, paged, onClose }: ExportProps & { onClose: () => void }) {
  const dialog = useModal();
  const [format, setFormat] = useState<Format>('text');
  const [isLoadingAll, setLoadingAll] = useState(false);
  const rest = paged?.rest ?? 'nothing';
  const isLocal = isReadLocally('logs');
  const save = () => {
    const { extension, type } = FORMATS[format];
    const time = new Date().toISOString().slice(0, 19).replaceAll(':', '');
    const name = `quorate-lines-${time}Z${rest === 'nothing' && !isLocal ? '' : '-partial'}.${extension}`;
    saveFile(name, `${type};charset=utf-8`, recordsOf(lines, format));
    onClose();
  };
  useEffect(() => {
    if (!isLoadingAll) return;
    if (rest === 'more') paged?.loadMore(MAX_PAGE_LINES);
    else if (rest === 'nothing') save();
    // If not all lines could be loaded, don't save. The user decides whether an incomplete file is wanted.
    else if (rest !== 'loading') setLoadingAll(false);
  }, [isLoadingAll, rest, lines]);
  const loadAll = () => {
    paged?.loadMore(MAX_PAGE_LINES);
    setLoadingAll(true);
  };
  const canLoad = rest !== 'nothing' && rest !== 'beyond the limit';
  return (
    <dialog ref={dialog} aria-labelledby="export-title" onClose={onClose}>
      <form onSubmit={(event) => event.preventDefault()}>
        <h2 id="export-title">Export lines</h2>
        <ButtonGroup
          label="Format"
          options={Object.keys(FORMATS) as Format[]}
          chosen={format}
          onChoice={setFormat}
          titleOf={(name) => FORMATS[name].title}
        />
        <p role="status">
          {rest === 'nothing' && `The file will have ${plural(lines.length, 'line')}.`}
          {canLoad &&
            `${count(lines.length)} lines are loaded, and more match. This view loads up to ${count(MAX_LINES)}.`}
          {rest === 'beyond the limit' && (
            <>
              More lines match than the {count(lines.length)} that this view can hold.{' '}
              <code>quorate logs export</code> saves any number.
            </>
          )}
        </p>
        {isLocal && <Notes notes={['These are the lines of this node’s copy, which may lack the newest.']} />}
        {rest instanceof ApiError && <ErrorMessage error={rest} />}
        <div class="buttons">
          <button type="button" onClick={onClose}>
            Cancel
          </button>
          <button type="button" class={canLoad ? '' : 'main'} onClick={save}>
            {rest === 'nothing' ? 'Save' : 'Save these'}
          </button>
          {canLoad && (
            <button type="button" class="main" onClick={loadAll}>
              {isLoadingAll ? 'Loading…' : 'Save all'}
            </button>
          )}
        </div>
      </form>
    </dialog>
  );
}

export function Export(props: ExportProps) {
  const [isOpen, setOpen] = useState(false);
  return (
    <>
      <button type="button" disabled={props.lines.length === 0} onClick={() => setOpen(true)}>
        Export
      </button>
      {isOpen && <ExportDialog {...props} onClose={() => setOpen(false)} />}
    </>
  );
}
