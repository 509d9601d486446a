// An expression, part by part, with how many series each has: where do they get lost?

import { useState } from 'preact/hooks';
import { get } from '../api';
import { type Ast, counting, partsOf, written } from '../ast';
import { query, useAnswer } from '../query';
import { shortened } from '../series';
import type { TimeRange } from '../time';
import { many } from '../units';

/** Further down nobody looks, and each part is a question to the node. */
const MOST_DEEP = 8;

function Part({ node, time, depth }: { node: Ast; time: TimeRange; depth: number }) {
  const asked = counting(node);
  const { data, error } = useAnswer(asked && `${asked} ${time.toMs}`, async (signal) => {
    const [found] = await query(asked ?? '', time.toMs, { signal });
    return found?.value ?? 0;
  });
  const parts = partsOf(node);
  return (
    <li>
      <code>{shortened(written(node), 160)}</code>{' '}
      <span class={data === 0 ? 'none' : 'faint'}>
        {data !== undefined && many(data, 'series', 'series')}
        {error && 'one number'}
      </span>
      {parts.length > 0 && depth < MOST_DEEP && (
        <ul>
          {parts.map((part, at) => (
            <Part key={at} node={part} time={time} depth={depth + 1} />
          ))}
        </ul>
      )}
    </li>
  );
}

export function Tree({ expression, time }: { expression: string; time: TimeRange }) {
  const [open, setOpen] = useState(false);
  const { data } = useAnswer(open ? expression : undefined, (signal) =>
    get<Ast>('parse_query', { query: expression }, { signal }),
  );
  return (
    <details class="tree" onToggle={(event) => setOpen(event.currentTarget.open)}>
      <summary>Explain, part by part</summary>
      {data && (
        <ul>
          <Part node={data} time={time} depth={0} />
        </ul>
      )}
    </details>
  );
}
