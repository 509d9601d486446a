// The query for the hosts that have a place, and the advice if there are none.

import { Empty } from '../../components';
import { LOCATED, LOCATION_LABELS } from '../../location';
import { hostSeries } from '../../silent_hosts';
import { DASHBOARDS } from '../../standard_charts';

/** The query of the CPU column in the Hosts view, for Linux and Windows. */
const CPU = DASHBOARDS.filter(({ id }) => id === 'hosts' || id === 'windows')
  .flatMap(({ indicators }) => indicators.filter(({ title }) => title === 'CPU'))
  .map(({ query }) => query)
  .join(' or ');

/** Selects one series of each host that has location labels, in any of the supported forms. */
const PLACED = LOCATED.map((selector) => `${selector.slice(0, -1)}, ${hostSeries().slice(1)}`).join(' or ');

/** The places are the "many" side of the match, because a host that has just moved has two places. */
export const PLACED_HOSTS_CPU = `(${CPU}) * on (instance) group_right () group by (instance, ${LOCATION_LABELS.join(', ')}) (${PLACED})`;

const EXAMPLE = `static_configs:
  - targets: [web-1:9100]
    labels:
      latitude: "50.11"
      longitude: "8.68"`;

export function NoPlacedHosts() {
  return (
    <Empty>
      <h2>No host has a place in this time range</h2>
      <p>
        Give the metrics of its node_exporter or windows_exporter the labels <code>latitude</code> and{' '}
        <code>longitude</code>, or a <code>country</code> code of two letters. For example, in its scrape job:
      </p>
      <pre>{EXAMPLE}</pre>
    </Empty>
  );
}
