// Labels below a chart; a click splits the chart by one. The address keeps which.

import { change, usePlace } from './place';

/** The label that the chart of this title is split by. */
export const useSplit = (title: string) => usePlace().params.get(`by.${title}`) ?? undefined;

export function Split({ title, labels, by }: { title: string; labels: string[]; by: string | undefined }) {
  if (labels.length === 0) return null;
  return (
    <p class="split faint">
      split by
      {labels.map((label) => (
        <button
          key={label}
          type="button"
          class="link"
          aria-pressed={label === by}
          onClick={() => change({ [`by.${title}`]: label === by ? undefined : label })}
        >
          {label}
        </button>
      ))}
    </p>
  );
}
