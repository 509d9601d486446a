// The labels and fields of the lines, with their most frequent values.

import { useState } from 'preact/hooks';
import { Icon } from '../../components';
import { FilterButtons } from '../../logs/line_details';
import { countQuery, selectorTextIn, withParser, withStage } from '../../logs/logql';
import { getLabels, queryLogInstant } from '../../logs/requests';
import { visible } from '../../logs/text';
import type { FieldValues, Sample } from '../../logs/top_values';
import { useRequest } from '../../query';
import { shortened } from '../../series';
import type { Span } from '../../time';
import { count, formatValue, plural } from '../../units';
import { setParams, toggled, useUrlState } from '../../url_state';
import { filterBy } from './state';

const MAX_VALUES = 10;
/** The maximum number of fields that are listed. The user can search for the others by name. */
const MAX_LISTED = 100;

interface FieldListProps {
  query: string;
  sample: Sample;
  /**
   * The time range in which the node counts the values. If it is undefined, they are counted only in the
   * sample of loaded lines.
   */
  span: Span | undefined;
  isLoading: boolean;
}

/**
 * Returns whether a field's values are mostly unique, like ids. Counting such values costs much memory, and
 * says little.
 */
const isUnique = ({ lines, values, source }: FieldValues) =>
  source !== 'label' && lines > 20 && values.length > lines / 2;

async function countStored(query: string, field: FieldValues, { fromMs, toMs }: Span, signal: AbortSignal) {
  const { name, source } = field;
  const lines = source === 'label' ? query : withStage(withParser(query, field), `| ${name}!=""`);
  const counts = countQuery(lines, name, toMs - fromMs);
  const points = await queryLogInstant(`topk(${MAX_VALUES + 1}, ${counts})`, toMs, { signal });
  const values = points.flatMap(({ labels, value }): FieldValues['values'] =>
    Object.hasOwn(labels, name) ? [[labels[name] ?? '', value]] : [],
  );
  return values.sort((a, b) => b[1] - a[1]);
}

function Values({ field, query, sample, span, isLoading }: FieldListProps & { field: FieldValues }) {
  const key =
    span && !isLoading && !isUnique(field) ? JSON.stringify([query, span.fromMs, span.toMs]) : undefined;
  const stored = useRequest(key, async (signal) => span && countStored(query, field, span, signal));
  const isStored = !!stored.data && !stored.loading && !stored.error;
  const values = ((isStored && stored.data) || field.values).slice(0, MAX_VALUES);
  const most = values[0]?.[1] ?? 1;
  return (
    <div class={`top-values ${stored.loading ? 'loading' : ''}`}>
      <ul aria-label={`Values of ${field.name}`}>
        {values.map(([value, lines]) => (
          <li key={value} style={{ '--share': lines / most }}>
            <bdi title={visible(shortened(value, 500))}>{visible(shortened(value, 100))}</bdi>
            <span class="faint" title={plural(lines, 'line')}>
              {formatValue(lines)}
            </span>
            <FilterButtons field={{ ...field, value }} onFilter={filterBy} />
          </li>
        ))}
      </ul>
      <p class="faint">
        {isStored ? 'In the whole time range.' : `In ${plural(sample.lines, 'line')} of the list.`}
        {stored.loading && ' Counting all…'}
        {stored.error && !stored.loading && ` Counting all has failed: ${stored.error.message}`}
      </p>
    </div>
  );
}

export function FieldList(props: FieldListProps) {
  const { query, sample, span, isLoading } = props;
  const opened = useUrlState().params.getAll('field');
  const [search, setSearch] = useState('');
  // Whether the list is shown on a phone, which has no room for it beside the lines.
  const [isShown, setShown] = useState(opened.length > 0);
  const selector = selectorTextIn(query);
  const key = span && !isLoading ? JSON.stringify([selector, span.fromMs, span.toMs]) : undefined;
  const stored = useRequest(key, async (signal) => span && getLabels(span, selector, { signal }));
  const sampled = new Set(sample.fields.flatMap(({ name, source }) => (source === 'label' ? [name] : [])));
  const unseen = (stored.data?.names ?? []).filter((name) => !sampled.has(name));
  const all = [
    ...sample.fields,
    ...unseen.map((name): FieldValues => ({ name, source: 'label', lines: 0, values: [] })),
  ];
  const found = all.filter(({ name }) => name.toLowerCase().includes(search.toLowerCase()));
  const groups = {
    Labels: found.filter(({ source }) => source === 'label'),
    Fields: found.filter(({ source }) => source !== 'label'),
  };
  const item = (field: FieldValues) => {
    const { name, source, values } = field;
    const id = `${source}.${name}`;
    const isOpen = opened.includes(id);
    const hasTwin =
      source !== 'label' && groups.Fields.some((other) => other.name === name && other !== field);
    return (
      <li key={id}>
        <button
          type="button"
          aria-expanded={isOpen}
          onClick={() => setParams(toggled('field', id), { replace: true })}
        >
          <Icon name="down" />
          <bdi>
            {visible(shortened(name, 60))}
            {hasTwin && <span class="faint"> {source}</span>}
          </bdi>
          {values.length > 0 && (
            <span
              class="faint"
              title={`${plural(values.length, 'value')} in ${plural(sample.lines, 'line')}`}
            >
              {count(values.length)}
            </span>
          )}
        </button>
        {isOpen && <Values {...props} field={field} />}
      </li>
    );
  };
  return (
    <section class={`sheet field-list ${isShown ? 'shown' : ''}`} aria-label="Labels and fields">
      <button type="button" class="fold" aria-expanded={isShown} onClick={() => setShown(!isShown)}>
        <Icon name="down" /> Labels and fields
      </button>
      <div>
        {all.length > 20 && (
          <input
            type="search"
            aria-label="Find a label or field"
            placeholder="Find a label or field"
            value={search}
            onInput={(event) => setSearch(event.currentTarget.value)}
          />
        )}
        {Object.entries(groups).map(([title, fields]) => (
          <div key={title}>
            <h2>{title}</h2>
            <ul>{fields.slice(0, MAX_LISTED).map(item)}</ul>
            {fields.length === 0 && !isLoading && <p class="faint">None</p>}
            {fields.length > MAX_LISTED && <p class="faint">and {count(fields.length - MAX_LISTED)} more</p>}
          </div>
        ))}
        {stored.error && <p class="faint">Labels may be missing: {stored.error.message}</p>}
      </div>
    </section>
  );
}
