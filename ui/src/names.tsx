// Labels on the screen.

import type { Labels } from './api';
import { shortened } from './series';

/** All labels, each as a name and a value that may be in any script. */
export function LabelList({ labels, most = 120 }: { labels: Labels; most?: number }) {
  const { __name__: metric, ...rest } = labels;
  const pairs = Object.entries(rest);
  if (!metric && pairs.length === 0) return <span class="faint">no labels</span>;
  return (
    <span class="labels">
      {metric && <b>{metric}</b>}
      {pairs.map(([name, value]) => (
        <span key={name} class="label">
          <span class="name">{name}</span>=<bdi>{shortened(value, most)}</bdi>
        </span>
      ))}
    </span>
  );
}
