// Sorting a table by one of its columns.

import type { Value } from '../frame';

export interface Sorting {
  /** The index of the column. If there is no such column, the order stays as it is. */
  by: number;
  isDescending: boolean;
}

const natural = new Intl.Collator(undefined, { numeric: true });

/** Missing values come last in both directions. */
export function compare(a: Value, b: Value, isDescending: boolean): number {
  const isMissing = (value: Value) => Number(value === null || Number.isNaN(value));
  if (isMissing(a) || isMissing(b)) return isMissing(a) - isMissing(b);
  const order =
    typeof a === 'number' && typeof b === 'number' ? a - b || 0 : natural.compare(String(a), String(b));
  return isDescending ? -order : order;
}

export function SortHeader(props: {
  title: string;
  at: number;
  align: string;
  width?: number | undefined;
  sorting: Sorting;
  sort: (sorting: Sorting) => void;
}) {
  const { title, at, align, width, sorting, sort } = props;
  const isOwn = sorting.by === at;
  return (
    <th
      scope="col"
      style={{ textAlign: align, width: width && `${width}px` }}
      aria-sort={!isOwn ? undefined : sorting.isDescending ? 'descending' : 'ascending'}
    >
      <button
        type="button"
        onClick={() => sort({ by: at, isDescending: isOwn ? !sorting.isDescending : align === 'right' })}
      >
        {title.trim() || <span class="unseen">Column {at + 1}</span>}
        {isOwn && <span aria-hidden="true">{sorting.isDescending ? '↓' : '↑'}</span>}
      </button>
    </th>
  );
}
