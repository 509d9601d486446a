// Generates the module `virtual:atlas` from Natural Earth's countries, so that the web UI needs no map library.

import { readFileSync } from 'node:fs';
import { iso31661NumericToAlpha2 } from 'iso-3166';
import { feature } from 'topojson-client';
import type { GeometryCollection, Topology } from 'topojson-specification';
import type { Plugin } from 'vite';
import { project, WORLD, type XY } from './src/projection.ts';

const MODULE = 'virtual:atlas';

/** Packages whose data is in the module. */
export const ATLAS_PACKAGES = ['world-atlas', 'iso-3166'];

/** Projects a coastline. If it crosses the edge of the map, it continues beyond it instead of wrapping around. */
function projected(ring: number[][]): XY[] {
  let before: number | undefined;
  return ring.map(([longitude = 0, latitude = 0]) => {
    const [x, y] = project(latitude, longitude);
    before = x + Math.round(((before ?? x) - x) / WORLD.width) * WORLD.width;
    return [before, y];
  });
}

/** Each mainland and island, with the code of its country. */
function lands(scale: '110m' | '10m') {
  const file = new URL(`./node_modules/world-atlas/countries-${scale}.json`, import.meta.url);
  const world = JSON.parse(readFileSync(file, 'utf8')) as Topology<{ countries: GeometryCollection }>;
  return feature(world, world.objects.countries).features.flatMap(({ id, geometry }) => {
    if (geometry.type !== 'Polygon' && geometry.type !== 'MultiPolygon') return [];
    const polygons = geometry.type === 'Polygon' ? [geometry.coordinates] : geometry.coordinates;
    const code = iso31661NumericToAlpha2[String(id)];
    // Antarctica is below the map.
    return code === 'AQ' ? [] : polygons.map(([outer = []]) => ({ code, ring: projected(outer) }));
  });
}

/** Encodes a ring as an SVG path with relative integer steps, which compress well. */
function path(ring: XY[]): string {
  let [atX, atY] = [0, 0];
  const [first, ...steps] = ring.map(([x, y]) => {
    const step = `${Math.round(x) - atX} ${Math.round(y) - atY}`;
    [atX, atY] = [Math.round(x), Math.round(y)];
    return step;
  });
  return `M${first}l${steps.join(' ')}z`.replaceAll(' -', '-');
}

function weighed(ring: XY[]): { area: number; centre: XY } {
  let [twice, sumX, sumY] = [0, 0, 0];
  for (const [at, [x, y]] of ring.entries()) {
    const [nextX, nextY] = ring[at + 1] ?? [x, y];
    const cross = x * nextY - nextX * y;
    twice += cross;
    sumX += (x + nextX) * cross;
    sumY += (y + nextY) * cross;
  }
  return { area: Math.abs(twice / 2), centre: [Math.round(sumX / 3 / twice), Math.round(sumY / 3 / twice)] };
}

/** The centre of each country's largest landmass. Only the finest scale includes the small countries. */
function centres(): Record<string, XY> {
  const all = lands('10m').flatMap(({ code, ring }) => (code ? [{ code, ...weighed(ring) }] : []));
  const largestLast = all.filter(({ area }) => area > 1e-6).sort((a, b) => a.area - b.area);
  return Object.fromEntries(largestLast.map(({ code, centre }) => [code, centre]));
}

export function atlas(): Plugin {
  return {
    name: 'atlas',
    resolveId: (id) => (id === MODULE ? `\0${MODULE}` : null),
    load(id) {
      if (id !== `\0${MODULE}`) return null;
      const outline = lands('110m')
        .map(({ ring }) => path(ring))
        .join('');
      return `export const OUTLINE = "${outline}"; export const COUNTRIES = ${JSON.stringify(centres())};`;
    },
  };
}
