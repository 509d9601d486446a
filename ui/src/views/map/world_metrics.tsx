// Finds the metrics that have location labels, and shows one of them on the world map.

import { get } from '../../api';
import { Empty, ErrorMessage, Placeholder } from '../../components';
import { defaultQuery, guessType } from '../../default_query';
import { LOCATED, LOCATION_LABELS } from '../../location';
import { gridOf, LOCAL, queryRange, useRequest } from '../../query';
import { useTimeRange } from '../../time';
import { unitOf } from '../../units';
import { setParams, urlOf, useUrlState } from '../../url_state';
import { WorldMap } from '../../world_map';

const MAX_NAMES = 200;

function OnMap({ query }: { query: string }) {
  const grid = gridOf(useTimeRange(), 120);
  const { data, error } = useRequest(JSON.stringify(grid), (signal) =>
    queryRange(query, grid, { signal, with: LOCAL, max: 1 }),
  );
  if (error) return <ErrorMessage error={error} />;
  if (!data) return <Placeholder height={320} />;
  if (data.rows.length === 0) return <Empty>No data in this time range.</Empty>;
  return <WorldMap rows={data.rows} unit={unitOf(query, data)} param="sight" />;
}

export function WorldMetrics() {
  const { params } = useUrlState();
  const { data: names, error } = useRequest('located', (signal) =>
    get<string[]>('label/__name__/values', { 'match[]': LOCATED, limit: MAX_NAMES, ...LOCAL }, { signal }),
  );
  if (!names) return error ? <ErrorMessage error={error} /> : <Placeholder height={80} />;
  const name = names.find((one) => one === params.get('metric')) ?? names[0];
  if (name === undefined) {
    return (
      <Empty>
        A world map appears here when series have the labels <code>latitude</code> and <code>longitude</code>,{' '}
        <code>lat</code> and <code>lon</code>, or a <code>country</code> code of two letters.
      </Empty>
    );
  }
  const query = defaultQuery(name, undefined, {}, guessType(name) === 'gauge' ? [] : LOCATION_LABELS);
  return (
    <section class="result" aria-label="World">
      <div class="controls">
        <h2>World</h2>
        <select
          aria-label="Metric"
          value={name}
          onChange={(event) => setParams({ metric: event.currentTarget.value })}
        >
          {names.map((one) => (
            <option key={one}>{one}</option>
          ))}
        </select>
        <a href={urlOf('explore', { q: query, shape: 'map' })}>Open in Explore</a>
      </div>
      <OnMap key={query} query={query} />
    </section>
  );
}
