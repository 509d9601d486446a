// Which series of a result the user has chosen to see.

import type { Labels } from './api';
import { fullName } from './series';

export interface SeriesSelection {
  /** The id of the one series that is drawn. */
  only?: string | undefined;
  /** Ids of series that aren't drawn. */
  without?: string[];
  /** Series without this text in their labels are neither drawn nor listed. */
  filter?: string;
  /** Series with a different value for one of these labels are neither drawn nor listed. */
  like?: Labels | undefined;
}

/** A short id for a series in the URL: the FNV-1a hash of its labels. */
export function idOf(labels: Labels): string {
  const name = fullName(labels);
  let hash = 0x811c9dc5;
  for (let at = 0; at < name.length; at++) hash = Math.imul(hash ^ name.charCodeAt(at), 0x01000193);
  return (hash >>> 0).toString(36);
}

export function isListed(labels: Labels, { filter, like }: SeriesSelection): boolean {
  if (like && Object.entries(like).some(([name, value]) => (labels[name] ?? value) !== value)) return false;
  if (!filter) return true;
  const plain = (text: string) => text.replaceAll('"', '').toLowerCase();
  return plain(fullName(labels)).includes(plain(filter));
}

export function isDrawn(labels: Labels, { only, without = [] }: SeriesSelection): boolean {
  return only ? idOf(labels) === only : without.length === 0 || !without.includes(idOf(labels));
}
