// The labels of a series or an alert.

import type { Labels } from './api';
import { shortened } from './series';

/** Values are isolated with `bdi`, because they may be written right to left. */
export function LabelList({ labels, max = 120 }: { labels: Labels; max?: number }) {
  const { __name__: metric, ...rest } = labels;
  const pairs = Object.entries(rest);
  if (!metric && pairs.length === 0) return <span class="faint">no labels</span>;
  return (
    <span class="labels">
      {metric && <b>{metric}</b>}
      {pairs.map(([name, value]) => (
        <span key={name} class="label">
          <span class="name">{name}</span>=<bdi>{shortened(value, max)}</bdi>
        </span>
      ))}
    </span>
  );
}
