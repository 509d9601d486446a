// The start and the end of a silence or an override, as the user types them.

import { durationMs, type Span, timeMs } from '../../time_text';
import type { Zone } from '../../zone';

const DAY_MS = 86_400e3;
/** A later time can't be sent in RFC 3339. */
const MAX_END_MS = Date.UTC(9999, 0);

/**
 * Parses a time. A time of day means its next occurrence after `afterMs`, whereas in a chart it means its
 * last occurrence.
 */
function comingMs(text: string, afterMs: number, nowMs: number, zone: Zone): number | undefined {
  if (!/^\d{1,2}:\d\d(:\d\d)?$/.test(text)) return timeMs(text, nowMs, zone);
  return timeMs(text, afterMs + DAY_MS, zone);
}

/**
 * Parses the start and the end of a silence. `end` is a time or a duration, and a silence can't start in the
 * past. Returns an error message if the texts are invalid.
 */
export function silenceSpan(start: string, end: string, nowMs: number, zone: Zone): Span | string {
  // A start within the current minute still means today, and not tomorrow.
  const startMs = comingMs(start.trim(), nowMs - 60e3, nowMs, zone);
  if (startMs === undefined) return 'The start must be a time, such as “now”, “22:00” or “2027-01-31 22:00”.';
  const fromMs = Math.max(startMs, nowMs);
  const forMs = durationMs(end.replaceAll(' ', ''));
  const toMs = forMs === undefined ? comingMs(end.trim(), fromMs, nowMs, zone) : fromMs + forMs;
  if (toMs === undefined || toMs > MAX_END_MS)
    return 'The end must be a duration such as “90m”, or a time such as “06:00” or “2027-01-31 06:00”.';
  return toMs > fromMs ? { fromMs, toMs } : 'The end must be in the future, and after the start.';
}
