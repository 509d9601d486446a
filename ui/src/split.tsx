// The labels below a chart. Clicking one splits the chart by it, and the choice is stored in the URL.

import { setParams, useUrlState } from './url_state';

/** The label by which the chart with this title is split. */
export const useSplit = (title: string) => useUrlState().params.get(`by.${title}`) ?? undefined;

export function Split({ title, labels, by }: { title: string; labels: string[]; by: string | undefined }) {
  if (labels.length === 0) return null;
  return (
    <p class="split faint">
      Split by
      {labels.map((label) => (
        <button
          key={label}
          type="button"
          class="link"
          aria-pressed={label === by}
          onClick={() => setParams({ [`by.${title}`]: label === by ? undefined : label })}
        >
          {label}
        </button>
      ))}
    </p>
  );
}
