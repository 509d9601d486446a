// The tree of a query's subexpressions with the number of series in each, which shows where series get lost.

import { get } from '../../api';
import { type Ast, childrenOf, countQuery, toPromql } from '../../ast';
import { ErrorMessage } from '../../components';
import { query, useRequest } from '../../query';
import { shortened } from '../../series';
import type { TimeRange } from '../../time';
import { plural } from '../../units';

/** Every subexpression costs a query, so the depth is limited. */
const MAX_DEPTH = 8;

function Subexpression({ node, time, depth }: { node: Ast; time: TimeRange; depth: number }) {
  const countExpression = countQuery(node);
  const { data, error } = useRequest(countExpression && `${countExpression} ${time.toMs}`, async (signal) => {
    const [found] = await query(countExpression ?? '', time.toMs, { signal });
    return found?.value ?? 0;
  });
  const parts = childrenOf(node);
  return (
    <li>
      <code>{shortened(toPromql(node), 160)}</code>{' '}
      <span class={data === 0 ? 'none' : 'faint'}>
        {data !== undefined && plural(data, 'series', 'series')}
        {error && 'scalar'}
      </span>
      {parts.length > 0 && depth < MAX_DEPTH && (
        <ul>
          {parts.map((part, at) => (
            <Subexpression key={at} node={part} time={time} depth={depth + 1} />
          ))}
        </ul>
      )}
    </li>
  );
}

export function Explain({ expression, time }: { expression: string; time: TimeRange }) {
  const { data, error } = useRequest(expression, (signal) =>
    get<Ast>('parse_query', { query: expression }, { signal }),
  );
  if (!data) return error ? <ErrorMessage error={error} /> : null;
  return (
    <ul>
      <Subexpression node={data} time={time} depth={0} />
    </ul>
  );
}
