// The details of one line: its whole text, its exact time, its fields and its links.

import { useMemo, useState } from 'preact/hooks';
import { IconButton } from '../components';
import { urlOf } from '../url_state';
import type { Zone } from '../zone';
import { type Field, fieldsOf, type Source, traceOf } from './fields';
import { LineText } from './line_text';
import { exactTimeText, type Line } from './lines';
import { isLong, LongText } from './long_text';
import { prettyJson, visible } from './text';

const SOURCES: Record<Source, string> = {
  label: 'Labels',
  metadata: 'Metadata',
  parsed: 'Parsed by the query',
  json: 'JSON fields',
  logfmt: 'logfmt fields',
};

export interface LineActions {
  /** Filters by a field's value: keeps the lines that have it if `isKept` is set, and otherwise those that lack it. */
  onFilter?: (field: Field, isKept: boolean) => void;
  onContext?: (line: Line) => void;
}

export function FilterButtons({
  field,
  onFilter,
}: { field: Field } & Required<Pick<LineActions, 'onFilter'>>) {
  const pair = visible(`${field.name}=${field.value}`.slice(0, 80));
  return (
    <span class="filter-buttons">
      <IconButton icon="plus" label={`Keep lines with ${pair}`} onClick={() => onFilter(field, true)} />
      <IconButton icon="minus" label={`Exclude lines with ${pair}`} onClick={() => onFilter(field, false)} />
    </span>
  );
}

/**
 * A button that copies a text. It is omitted if there is no clipboard, which browsers offer only to pages
 * with HTTPS or on the same machine.
 */
function Copy({ text }: { text: string }) {
  const [title, setTitle] = useState('Copy');
  if (!navigator.clipboard) return null;
  const copy = () =>
    navigator.clipboard.writeText(text).then(
      () => setTitle('Copied'),
      () => setTitle('The browser refuses to copy'),
    );
  return (
    <button type="button" onClick={copy}>
      {title}
    </button>
  );
}

interface FieldsProps {
  fields: Field[];
  onFilter: LineActions['onFilter'];
}

/** Shows each value below its name, at the full width. */
function LongFields({ fields, onFilter }: FieldsProps) {
  if (fields.length === 0) return null;
  return (
    <dl class="long-fields">
      {fields.map((field) => (
        <div key={field.name}>
          <dt>
            <bdi>{visible(field.name)}</bdi>
            <span class="faint">{SOURCES[field.source]}</span>
            {onFilter && <FilterButtons {...{ field, onFilter }} />}
          </dt>
          <dd>
            <LongText text={field.value} />
          </dd>
        </div>
      ))}
    </dl>
  );
}

/** Shows the fields in one column for each source. */
function ShortFields({ fields, onFilter }: FieldsProps) {
  const sources = [...new Set(fields.map(({ source }) => source))];
  return (
    <div class="line-fields">
      {sources.map((source) => (
        <div key={source}>
          <b>{SOURCES[source]}</b>
          <dl>
            {fields
              .filter((field) => field.source === source)
              .map((field) => (
                <div key={field.name}>
                  <dt>{visible(field.name)}</dt>
                  <dd>
                    <LineText text={field.value} />
                    {onFilter && <FilterButtons {...{ field, onFilter }} />}
                  </dd>
                </div>
              ))}
          </dl>
        </div>
      ))}
    </div>
  );
}

interface LineDetailsProps extends LineActions {
  line: Line;
  zone: Zone;
  highlights?: RegExp[] | undefined;
}

export function LineDetails({ line, zone, highlights, onFilter, onContext }: LineDetailsProps) {
  const [fields, text] = useMemo(() => [fieldsOf(line), prettyJson(line.text)] as const, [line]);
  const trace = useMemo(() => traceOf(line, fields), [line]);
  return (
    <div class="line-details">
      <div class="line-actions">
        <time>
          {exactTimeText(line.timeNs, zone)}
          {zone !== 'local' && ` ${zone}`}
        </time>
        {trace && (
          <a class="button" href={urlOf('traces', trace)}>
            Open trace
          </a>
        )}
        {onContext && (
          <button type="button" onClick={() => onContext(line)}>
            Show context
          </button>
        )}
        <Copy text={line.text} />
      </div>
      <LongText {...{ text, highlights }} />
      <LongFields fields={fields.filter(({ value }) => isLong(value))} onFilter={onFilter} />
      <ShortFields fields={fields.filter(({ value }) => !isLong(value))} onFilter={onFilter} />
    </div>
  );
}
