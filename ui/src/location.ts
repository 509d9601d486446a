// The geographic location of a series, read from its labels.

import type { Labels } from './api';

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
