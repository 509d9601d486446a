// Shows when a series changed, relative to the subject of a diagnosis.

import { Sparkline } from '../../chart';
import type { Diagnosis } from '../../openapi';
import { durationText } from '../../time';

/**
 * Returns the time that onsets are compared with: the subject's onset, or the time of the diagnosis if there
 * is none.
 */
export const referenceOf = ({ subject, time }: Diagnosis) => subject?.onset ?? time;

export function onsetText(onset: number, diagnosis: Diagnosis): string {
  const lag = Math.round(onset - referenceOf(diagnosis));
  if (Math.abs(lag) < diagnosis.step) return 'at the same time';
  return `${durationText(Math.abs(lag) * 1e3)} ${lag < 0 ? 'earlier' : 'later'}`;
}

interface ShapeProps {
  values: (number | null)[];
  label: string;
  diagnosis: Diagnosis;
}

/**
 * A sparkline that is scaled from its lowest to its highest value. A vertical line marks the reference time,
 * which is the same in all rows.
 */
export function Shape({ values, label, diagnosis }: ShapeProps) {
  const numbers = values.filter((value) => value !== null);
  const lowest = Math.min(...numbers);
  const share =
    (referenceOf(diagnosis) - diagnosis.start) / (diagnosis.step * Math.max(1, values.length - 1));
  return (
    <span class="shape">
      <Sparkline values={values.map((value) => (value === null ? null : value - lowest))} label={label} />
      <i style={{ left: `${Math.min(1, Math.max(0, share)) * 100}%` }} />
    </span>
  );
}
