// Series whose labels say where on earth they are.

import type { Labels } from './api';
import { Placeholder, Problem } from './parts';
import { useAnswer } from './query';
import type { WorldProps } from './world';

export const LOCATION_LABELS = ['latitude', 'longitude', 'lat', 'lon', 'country'];
export const LOCATED = ['{latitude!="", longitude!=""}', '{lat!="", lon!=""}', '{country=~"[A-Za-z]{2}"}'];

const degrees = (text: string | undefined) => (text?.trim() ? Number(text) : Number.NaN);

/** Latitude and longitude, or else the code of a country. */
export function locationOf(labels: Labels): [number, number] | string | undefined {
  const latitude = degrees(labels['latitude'] ?? labels['lat']);
  const longitude = degrees(labels['longitude'] ?? labels['lon']);
  if (Math.abs(latitude) <= 90 && Math.abs(longitude) <= 180) return [latitude, longitude];
  return /^[a-z]{2}$/i.exec(labels['country'] ?? '')?.[0].toUpperCase();
}

/** The map is a chunk of its own: most series have no place. */
export function WorldMap(props: WorldProps) {
  const { data, error } = useAnswer('world', () => import('./world'));
  if (data) return <data.World {...props} />;
  return error ? <Problem error={error} /> : <Placeholder height={320} />;
}
