// Exemplars as markers on a chart, which lead to their traces.

import { fullName, shortened } from '../series';
import { clockText } from '../time';
import { urlOf } from '../url_state';
import type { Zone } from '../zone';
import type { Exemplar } from './exemplars';

/** The number of ordinary links beside the markers, which serve keyboards and screen readers too. */
export const MAX_LISTED = 5;

export interface Marker {
  exemplar: Exemplar;
  /** Its value, with the unit. */
  text: string;
  x: number;
  y: number;
  /** An outlier stays at the upper edge, because a longer axis would flatten the lines. */
  isAbove: boolean;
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
