// Exemplars as markers on a chart, which lead to their traces.

import type { Area } from '../paint';
import { fullName, shortened } from '../series';
import { clockText } from '../time';
import { urlOf } from '../url_state';
import type { Zone } from '../zone';
import { type Exemplar, spaced } from './exemplars';

/**
 * The maximum number of exemplars that are also listed as ordinary links, which keyboards and screen readers
 * can use.
 */
export const MAX_LISTED = 5;

export interface Marker {
  exemplar: Exemplar;
  /** The exemplar's value, with its unit. */
  text: string;
  x: number;
  y: number;
  /**
   * Whether the exemplar lies above the axis. Its marker is then drawn at the upper edge, because a longer
   * axis would flatten the lines.
   */
  isAbove: boolean;
}

/**
 * Computes the positions of the exemplars that lie within or above the area. If markers are too close
 * together, the earlier one in `all` is kept.
 */
export function placed<One extends Pick<Marker, 'exemplar' | 'y'>>(all: One[], { box, x: place }: Area) {
  const inside = all.flatMap((one) => {
    const x = place(one.exemplar.atMs);
    if (!(x >= box.left && x <= box.left + box.width && one.y <= box.top + box.height)) return [];
    return [{ ...one, x, y: Math.max(box.top, one.y), isAbove: one.y < box.top }];
  });
  return spaced(inside);
}

export const traceLink = ({ traceId }: Exemplar) => urlOf('traces', { trace: traceId });

export const exemplarTitle = ({ atMs, labels }: Exemplar, text: string, zone: Zone) =>
  `${text} at ${clockText(atMs, zone)} ${shortened(fullName(labels), 200)}`;

export function Markers({ markers, zone }: { markers: Marker[]; zone: Zone }) {
  return (
    <div aria-hidden="true">
      {markers.map(({ exemplar, text, x, y, isAbove }, at) => {
        const marker = {
          class: `exemplar ${isAbove ? 'above' : ''}`,
          title: exemplarTitle(exemplar, text, zone),
          style: { left: `${x}px`, top: `${y}px` },
        };
        return exemplar.traceId ? (
          <a key={at} href={traceLink(exemplar)} tabIndex={-1} {...marker} />
        ) : (
          <i key={at} {...marker} />
        );
      })}
    </div>
  );
}
