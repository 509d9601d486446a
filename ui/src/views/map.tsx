// The Map view. It shows the hosts that have location labels, or a chosen metric that has such labels.

import { get } from '../api';
import { Empty, ErrorMessage, Placeholder } from '../components';
import { defaultQuery, guessType } from '../default_query';
import { LOCATED, LOCATION_LABELS } from '../location';
import { gridOf, LOCAL, queryRange, useRequest } from '../query';
import { useTimeRange } from '../time';
import { unitOf } from '../units';
import { setParams, urlOf, useUrlState } from '../url_state';
import { WorldMap } from '../world_map';
import { NoPlacedHosts, PLACED_HOSTS_CPU } from './map/hosts';

const MAX_NAMES = 200;

function queryOf(metric: string): string {
  if (!metric) return PLACED_HOSTS_CPU;
  return defaultQuery(metric, undefined, {}, guessType(metric) === 'gauge' ? [] : LOCATION_LABELS);
}

/** Without a metric, the map shows the hosts. */
function OnMap({ metric }: { metric: string }) {
  const query = queryOf(metric);
  const grid = gridOf(useTimeRange(), 120);
  const { data, error } = useRequest(JSON.stringify(grid), (signal) =>
    queryRange(query, grid, { signal, with: LOCAL, max: 1 }),
  );
  if (error) return <ErrorMessage error={error} />;
  if (!data) return <Placeholder height={320} />;
  if (data.rows.length === 0) return metric ? <Empty>No data in this time range.</Empty> : <NoPlacedHosts />;
  return (
    <section class="result" aria-label="World">
      <WorldMap rows={data.rows} unit={metric ? unitOf(query, data) : 'ratio'} param="sight" />
    </section>
  );
}

export default function MapView() {
  const metric = useUrlState().params.get('metric') ?? '';
  const { data: located = [], error } = useRequest('located', (signal) =>
    get<string[]>('label/__name__/values', { 'match[]': LOCATED, limit: MAX_NAMES, ...LOCAL }, { signal }),
  );
  const names = metric && !located.includes(metric) ? [metric, ...located] : located;
  return (
    <>
      <h1>Map</h1>
      {error && <ErrorMessage error={error} />}
      {names.length > 0 && (
        <div class="controls">
          <select
            aria-label="Metric"
            value={metric}
            onChange={(event) => setParams({ metric: event.currentTarget.value || undefined })}
          >
            <option value="">Hosts, by CPU usage</option>
            {names.map((name) => (
              <option key={name}>{name}</option>
            ))}
          </select>
          <a href={urlOf('explore', { q: queryOf(metric), shape: 'map' })}>Open in Explore</a>
        </div>
      )}
      <OnMap key={metric} metric={metric} />
    </>
  );
}
