// Lays out a directed graph in layers from left to right. It may have cycles.

export interface Edge {
  client: string;
  server: string;
}

export interface Point {
  x: number;
  y: number;
}

interface Layout<E> {
  width: number;
  height: number;
  /** The top left corner of each box. */
  boxes: Map<string, Point>;
  /** The points of each edge from its client to its server. The edge is horizontal at each of them. */
  routes: Map<E, Point[]>;
}

export const BOX = { width: 184, height: 66 };
const GAP = { x: 72, y: 22 };
/** The height that is reserved for an edge that passes through a layer. */
const LANE_PX = 4;
const MARGIN_PX = 24;
/** Edges that point left run this much lower, so that they don't cover those that point right. */
const BACK_OFFSET_PX = 14;
const SWEEPS = 4;

/** A box, or the place where an edge passes a layer. */
interface Slot extends Point {
  height: number;
  left: Slot[];
  right: Slot[];
}

/** The reverse postorder of a depth-first search. Only edges that close a cycle point backwards in it. */
function ordered(names: string[], servers: Map<string, string[]>): string[] {
  const called = new Set([...servers.values()].flat());
  const seen = new Set<string>();
  const finished: string[] = [];
  for (const first of [...names.filter((name) => !called.has(name)), ...names]) {
    const stack = seen.has(first) ? [] : [first];
    for (let name = stack.at(-1); name !== undefined; name = stack.at(-1)) {
      seen.add(name);
      const next = servers.get(name)?.find((server) => !seen.has(server));
      if (next !== undefined) stack.push(next);
      else finished.push(...stack.splice(-1));
    }
  }
  return finished.reverse();
}

/** Each node is one layer to the right of its furthest client. */
function layersOf(names: string[], edges: Edge[]): Map<string, number> {
  const servers = new Map(names.map((name): [string, string[]] => [name, []]));
  for (const { client, server } of edges) if (client !== server) servers.get(client)?.push(server);
  const layers = new Map(names.map((name) => [name, 0]));
  const done = new Set<string>();
  for (const name of ordered(names, servers)) {
    done.add(name);
    for (const server of servers.get(name) ?? [])
      if (!done.has(server))
        layers.set(server, Math.max(layers.get(server) ?? 0, (layers.get(name) ?? 0) + 1));
  }
  return layers;
}

const heightOf = (column: Slot[]) => column.reduce((sum, { height }) => sum + height + GAP.y, -GAP.y);

/** Stacks the slots of a column around y = 0. The y of a slot is its middle. */
function stack(column: Slot[]) {
  let top = -heightOf(column) / 2;
  for (const slot of column) {
    slot.y = top + slot.height / 2;
    top += slot.height + GAP.y;
  }
}

/** Reduces crossings by sorting each column by the mean position of its neighbours. */
function untangle(columns: Slot[][]) {
  columns.forEach(stack);
  for (let sweep = 0; sweep <= SWEEPS; sweep++) {
    const side = sweep % 2 === 0 ? 'left' : 'right';
    for (const column of side === 'left' ? columns : [...columns].reverse()) {
      for (const slot of column)
        if (slot[side].length > 0) slot.y = slot[side].reduce((sum, { y }) => sum + y, 0) / slot[side].length;
      stack(column.sort((a, b) => a.y - b.y));
    }
  }
}

function routeOf(chain: Slot[], isBack: boolean): Point[] {
  const points = chain.flatMap(({ x, y, height }) => {
    const level = isBack && height === BOX.height ? y + BACK_OFFSET_PX : y;
    return [x, x + BOX.width].map((side) => ({ x: side, y: level }));
  });
  // Drop the first and the last point, so that the edge starts and ends at the sides of its boxes that face
  // each other.
  return isBack ? points.slice(1, -1).reverse() : points.slice(1, -1);
}

/** An edge from a node to itself gets no route, and neither does one whose ends are not among `names`. */
export function layoutOf<E extends Edge>(names: string[], edges: E[]): Layout<E> {
  const layers = layersOf(names, edges);
  const columns = Array.from({ length: Math.max(0, ...layers.values()) + 1 }, (): Slot[] => []);
  const add = (layer: number, height: number) => {
    const slot: Slot = { x: MARGIN_PX + layer * (BOX.width + GAP.x), y: 0, height, left: [], right: [] };
    columns[layer]?.push(slot);
    return slot;
  };
  const slots = new Map(names.map((name) => [name, add(layers.get(name) ?? 0, BOX.height)]));
  const chains = edges.flatMap((edge) => {
    const [client, server] = [slots.get(edge.client), slots.get(edge.server)];
    if (!client || !server || client === server) return [];
    const [from = 0, to = 0] = [layers.get(edge.client), layers.get(edge.server)];
    const isBack = from > to;
    const lanes = Array.from({ length: Math.abs(to - from) - 1 }, (_, at) =>
      add(Math.min(from, to) + at + 1, LANE_PX),
    );
    const chain = isBack ? [server, ...lanes, client] : [client, ...lanes, server];
    for (const [at, slot] of chain.entries()) {
      chain[at - 1]?.right.push(slot);
      chain[at + 1]?.left.push(slot);
    }
    return [{ edge, chain, isBack }];
  });
  untangle(columns);
  const height = Math.max(0, ...columns.map(heightOf)) + 2 * MARGIN_PX;
  for (const slot of columns.flat()) slot.y += height / 2;
  return {
    width: columns.length * (BOX.width + GAP.x) - GAP.x + 2 * MARGIN_PX,
    height,
    boxes: new Map([...slots].map(([name, { x, y }]) => [name, { x, y: y - BOX.height / 2 }])),
    routes: new Map(chains.map(({ edge, chain, isBack }) => [edge, routeOf(chain, isBack)])),
  };
}
