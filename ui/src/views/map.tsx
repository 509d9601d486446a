// Zones with their nodes, and how far copies are behind between them.

import { answeringText, type Group, lagOf, leaderOf, type Node, type Status } from '../cluster';
import { Placeholder, Problem, Sign, type State } from '../parts';
import { count } from '../units';
import { standing } from './nodes';
import { useStatus } from './overview';
import { Places } from './places';

/** Copies that go from the leaders in one place to the followers in another. */
interface Way {
  from: string;
  to: string;
  shards: number;
  lag: number;
  silent: boolean;
}

interface Spot {
  name: string;
  nodes: Node[];
}

/** Zones, or nodes where there is but one zone. */
function spotsOf(status: Status): { spots: Spot[]; byZone: boolean } {
  const zones = [...new Set(status.nodes.map(({ zone }) => zone))].sort();
  if (zones.length < 2)
    return { spots: status.nodes.map((node) => ({ name: `Node ${node.id}`, nodes: [node] })), byZone: false };
  const spots = zones.map((zone) => ({
    name: zone || 'no zone',
    nodes: status.nodes.filter((node) => node.zone === zone),
  }));
  return { spots, byZone: true };
}

function waysOf(groups: Group[], spots: Spot[]): Way[] {
  const spotOf = (id: number | undefined) =>
    spots.find(({ nodes }) => nodes.some((node) => node.id === id))?.name;
  const ways = new Map<string, Way>();
  for (const group of groups) {
    const from = spotOf(leaderOf(group));
    if (!from) continue;
    for (const replica of group.replicas) {
      const to = spotOf(replica.node);
      if (!to || to === from) continue;
      const way = ways.get(`${from} ${to}`) ?? { from, to, shards: 0, lag: 0, silent: false };
      // The meta group is no shard.
      if (group.group !== 0) way.shards++;
      way.lag = Math.max(way.lag, lagOf(group, replica));
      way.silent ||= !replica.report;
      ways.set(`${from} ${to}`, way);
    }
  }
  return [...ways].sort(([a], [b]) => (a < b ? -1 : 1)).map(([, way]) => way);
}

const stateOf = ({ lag, silent }: Way): State => (silent ? 'bad' : lag > 5_000 ? 'warn' : 'good');

/** Boxes stand in a circle, so that no line passes behind a third one. In percent of the drawing. */
function centreOf(place: number, of: number): [number, number] {
  const angle = 2 * Math.PI * (place / of + (of === 2 ? -0.125 : 0));
  return [50 + 35 * Math.sin(angle), (of === 3 ? 59 : 50) - (of === 3 ? 42 : 38) * Math.cos(angle)];
}

/** More boxes than this don't fit into a circle: they stand in rows, and the table tells the ways. */
const MOST_IN_A_CIRCLE = 6;

function Drawing({ spots, ways, byZone }: { spots: Spot[]; ways: Way[]; byZone: boolean }) {
  const centre = (name: string) =>
    centreOf(
      spots.findIndex((spot) => spot.name === name),
      spots.length,
    );
  const isCircle = spots.length > 1 && spots.length <= MOST_IN_A_CIRCLE;
  const boxPx = 64 + 22 * Math.max(...spots.map(({ nodes }) => nodes.length));
  return (
    <div
      class={`map ${isCircle ? 'circle' : ''}`}
      style={isCircle ? { height: `${boxPx * (spots.length > 3 ? 5 : 3)}px` } : {}}
    >
      {isCircle && (
        <svg viewBox="0 0 100 100" preserveAspectRatio="none" aria-hidden="true">
          {ways.map((way) => {
            const [[x1, y1], [x2, y2]] = [centre(way.from), centre(way.to)];
            // Both ways are seen: each is bent to its own side.
            const bend = `${(x1 + x2) / 2 - (y2 - y1) * 0.08} ${(y1 + y2) / 2 + (x2 - x1) * 0.08}`;
            return (
              <path
                key={`${way.from} ${way.to}`}
                class={stateOf(way)}
                d={`M${x1} ${y1}Q${bend} ${x2} ${y2}`}
              />
            );
          })}
        </svg>
      )}
      <ul class="spots">
        {spots.map(({ name, nodes }) => (
          <li key={name} style={{ left: `${centre(name)[0]}%`, top: `${centre(name)[1]}%` }}>
            <h3>{name}</h3>
            {nodes.map((node) => (
              <p key={node.id} title={node.http}>
                <Sign state={standing(node).state} /> {byZone && `Node ${node.id} `}
                <span class="word">{standing(node).word}</span>
              </p>
            ))}
          </li>
        ))}
      </ul>
    </div>
  );
}

function Zones() {
  const { answer, seen } = useStatus();
  // Zones are about the cluster, which a tenant's login doesn't see.
  if (answer.error?.wantsLogin && answer.error.status === 403) return null;
  if (!seen)
    return answer.error ? (
      <Problem error={answer.error} />
    ) : (
      <Placeholder height={320}>Asking the cluster…</Placeholder>
    );
  const { status } = seen;
  const { spots, byZone } = spotsOf(status);
  const ways = waysOf(status.groups, spots);
  return (
    <section class="result" aria-label="Zones">
      <h2>Zones</h2>
      {answer.error && <Problem error={answer.error} />}
      <p class="faint">
        {answeringText(status)}. Lines are copies on their way from the leaders of shards; the table says how
        many log entries they are behind.
        {!byZone && (
          <>
            {' '}
            All nodes are in one zone. Give them their <code>zone</code> in the configuration, and each shard
            has copies in several.
          </>
        )}
      </p>
      <div class="zones">
        <Drawing {...{ spots, ways, byZone }} />
        {ways.length > 0 && (
          <div class="scroll ways" tabIndex={0} role="region" aria-label="Copies between places">
            <table>
              <caption class="unseen">Copies between places</caption>
              <thead>
                <tr>
                  <th>From</th>
                  <th>To</th>
                  <th class="figures">Shards</th>
                  <th class="figures">Behind</th>
                </tr>
              </thead>
              <tbody>
                {ways.map((way) => (
                  <tr key={`${way.from} ${way.to}`}>
                    <td>{way.from}</td>
                    <td>{way.to}</td>
                    <td class="figures">{count(way.shards)}</td>
                    <td class="figures">
                      {way.silent ? 'silent' : count(way.lag)} <Sign state={stateOf(way)} />
                    </td>
                  </tr>
                ))}
              </tbody>
            </table>
          </div>
        )}
      </div>
    </section>
  );
}

export function ZoneMap() {
  return (
    <>
      <h1 class="unseen">Map</h1>
      <Zones />
      <Places />
    </>
  );
}
