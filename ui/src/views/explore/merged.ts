// Joins the results of several queries into one chart.

import { type Grid, type Line, type Matrix, type Rest, type Row, restOf } from '../../matrix';
import type { Query } from './plan';

function joinedRest(rests: Rest[], count: number): Rest {
  const of = (...keys: (keyof Rest)[]) =>
    restOf(
      rests.flatMap((rest) => keys.map((key) => ({ values: rest[key] }))),
      count,
    );
  const [{ min, max }, { above, below }] = [of('min', 'max'), of('above', 'below')];
  return { min, max, above, below };
}

/** `parts` are the results of `queries`. Histograms become lines, because two heatmaps would cover each other. */
export function merged(parts: Matrix[], { grid, queries }: { grid: Grid; queries: Query[] }): Matrix {
  const lines: Line[] = [];
  const rows: Row[] = [];
  const notes: string[] = [];
  for (const [at, part] of parts.entries()) {
    const first = lines.length;
    lines.push(...part.lines);
    for (const row of part.rows) rows.push(row.line === undefined ? row : { ...row, line: first + row.line });
    const own = part.rows.length === 0 ? [...part.notes, 'no series to show.'] : part.notes;
    notes.push(...own.map((note) => `Query ${queries[at]?.tag}: ${note}`));
  }
  const rests = parts.flatMap(({ rest }) => rest ?? []);
  return {
    ...{ grid, lines, rows, notes },
    ...(rests.length > 0 ? { rest: joinedRest(rests, grid.count) } : {}),
  };
}
