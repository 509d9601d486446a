// Metrics whose series have places, found without a query written.

import { get } from '../api';
import { LOCATED, LOCATION_LABELS, WorldMap } from '../located';
import { Empty, Placeholder, Problem } from '../parts';
import { addressOf, change, usePlace } from '../place';
import { gridOf, LOCAL, queryRange, useAnswer } from '../query';
import { firstQuestion, guessType } from '../questions';
import { useTimeRange } from '../time';
import { unitOf } from '../units';

const MOST_NAMES = 200;

function OnMap({ query }: { query: string }) {
  const grid = gridOf(useTimeRange(), 120);
  const { data, error } = useAnswer(JSON.stringify(grid), (signal) =>
    queryRange(query, grid, { signal, with: LOCAL, most: 1 }),
  );
  if (error) return <Problem error={error} />;
  if (!data) return <Placeholder height={320} />;
  if (data.rows.length === 0) return <Empty>No data in this time.</Empty>;
  return <WorldMap rows={data.rows} unit={unitOf(query)} param="sight" />;
}

export function Places() {
  const { params } = usePlace();
  const { data: names, error } = useAnswer('located', (signal) =>
    get<string[]>('label/__name__/values', { 'match[]': LOCATED, limit: MOST_NAMES, ...LOCAL }, { signal }),
  );
  if (!names) return error ? <Problem error={error} /> : <Placeholder height={80} />;
  const name = names.find((one) => one === params.get('metric')) ?? names[0];
  if (name === undefined) {
    return (
      <Empty>
        A world map appears here when series have the labels <code>latitude</code> and <code>longitude</code>,{' '}
        <code>lat</code> and <code>lon</code>, or a <code>country</code> of two letters.
      </Empty>
    );
  }
  const query = firstQuestion(name, undefined, {}, guessType(name) === 'gauge' ? [] : LOCATION_LABELS);
  return (
    <section class="result" aria-label="World">
      <div class="controls">
        <h2>World</h2>
        <select
          aria-label="Metric"
          value={name}
          onChange={(event) => change({ metric: event.currentTarget.value })}
        >
          {names.map((one) => (
            <option key={one}>{one}</option>
          ))}
        </select>
        <a href={addressOf('explore', { q: query, shape: 'map' })}>Change the query</a>
      </div>
      <OnMap key={query} query={query} />
    </section>
  );
}
