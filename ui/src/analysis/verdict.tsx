// The result of a search for outliers, which Explore and Hosts share.

import type { ComponentChildren } from 'preact';
import { StatusIcon } from '../components';
import { count } from '../units';

/** The maximum number of outliers that are listed. Further outliers are only counted. */
export const MAX_OUTLIERS = 10;

/** Formats a score. It is rounded up, so that a score above the threshold of 1 is never shown as 1. */
export const scoreText = (score: number) =>
  score >= 1_000 ? 'score over 999' : `score ${Math.ceil(score * 10) / 10}`;

interface VerdictProps {
  unlike: number;
  compared: number;
  /** A plural noun for the things that were compared. */
  what: string;
  /** The list items of the outliers. */
  children: ComponentChildren;
}

export function Verdict({ unlike, compared, what, children }: VerdictProps) {
  const all = `${count(compared)} ${what}`;
  let text = `${count(unlike)} of ${all} ${unlike === 1 ? 'is' : 'are'} unlike the others in this time range.`;
  if (unlike === 0) text = `None of the ${all} is unlike the others in this time range.`;
  if (compared === 0) text = `These ${what} can’t be compared with each other in this time range.`;
  return (
    <>
      <p class="verdict" role="status">
        <StatusIcon state={compared === 0 ? 'unknown' : unlike > 0 ? 'warn' : 'good'} />
        <b>{text}</b>
      </p>
      {unlike > 0 && (
        <ul class="outliers">
          {children}
          {unlike > MAX_OUTLIERS && <li class="faint">And {count(unlike - MAX_OUTLIERS)} more.</li>}
        </ul>
      )}
    </>
  );
}
