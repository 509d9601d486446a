// Who is on call according to a list of shifts, and the times that an override commonly covers.

import type { Shift } from '../../openapi';
import { timeText } from '../../time_text';
import { fromWallMs, wallMs, type Zone } from '../../zone';

const HOUR_MS = 3_600e3;
export const DAY_MS = 24 * HOUR_MS;
/** A night lasts from the end of one working day to the start of the next. */
const [EVENING_HOUR, MORNING_HOUR] = [18, 9];
/** Before this hour, “tonight” means the night that is under way. */
const DAWN_HOUR = 6;
const WEEKDAYS = ['Sun', 'Mon', 'Tue', 'Wed', 'Thu', 'Fri', 'Sat'];

export const weekdayOf = (ms: number, zone: Zone) => WEEKDAYS[new Date(wallMs(ms, zone)).getUTCDay()];

/** Formats a time with its day of the week, because people plan shifts by weekday. */
export function whenText(time: string, zone: Zone): string {
  const ms = Date.parse(time);
  return `${weekdayOf(ms, zone)} ${timeText(ms - (ms % 60e3), zone)}`;
}

/** The time at which the zone's clocks show `hour`, `days` after the day of `ms`. */
export const atHour = (ms: number, days: number, hour: number, zone: Zone) =>
  fromWallMs((Math.floor(wallMs(ms, zone) / DAY_MS) + days) * DAY_MS + hour * HOUR_MS, zone);

/** Returns the first shift that doesn't belong to the person of the first shift. A gap counts as such a shift. */
export const nextOf = (shifts: Shift[]) => shifts.find(({ person }) => person !== shifts[0]?.person);

/** The start and the end of common overrides, as a user would type them. `shifts` begin now. */
export function presetsOf(shifts: Shift[], nowMs: number, zone: Zone) {
  const nights = (first: number, count: number) => {
    const fromMs = atHour(nowMs, first, EVENING_HOUR, zone);
    const end = timeText(atHour(nowMs, first + count, MORNING_HOUR, zone), zone);
    return { start: fromMs > nowMs ? timeText(fromMs, zone) : 'now', end };
  };
  const isBefore = (hour: number) => nowMs < atHour(nowMs, 0, hour, zone);
  const sinceFriday = (new Date(wallMs(nowMs, zone)).getUTCDay() + 2) % 7;
  const isWeekend = sinceFriday < 3 || (sinceFriday === 3 && isBefore(DAWN_HOUR));
  // If the list has a single shift, its end is only the end of the list, and not a hand-over.
  const handOver = shifts[1]?.start;
  return {
    Tonight: nights(isBefore(DAWN_HOUR) ? -1 : 0, 1),
    ...(handOver && { 'Rest of this shift': { start: 'now', end: timeText(Date.parse(handOver), zone) } }),
    Weekend: nights(isWeekend ? -sinceFriday : 7 - sinceFriday, 3),
  };
}
