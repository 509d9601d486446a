// Time zones, by the browser's own data.

/** A time zone: `local` for the browser's zone, `UTC`, or a name such as `Asia/Tokyo`. */
export type Zone = string;

const DAY_MS = 86_400e3;
const formats = new Map<Zone, Intl.DateTimeFormat>();

/** Throws for an unknown zone. */
function formatOf(timeZone: Zone): Intl.DateTimeFormat {
  const format =
    formats.get(timeZone) ?? new Intl.DateTimeFormat('en', { timeZone, timeZoneName: 'longOffset' });
  formats.set(timeZone, format);
  return format;
}

/** The zone that a URL or a dashboard names, if the browser knows it. Grafana calls the local one `browser`. */
export function zoneNamed(name: string | null | undefined): Zone | undefined {
  if (!name) return undefined;
  if (/^(local|browser)$/i.test(name)) return 'local';
  if (/^utc$/i.test(name)) return 'UTC';
  try {
    return formatOf(name) && name;
  } catch {
    return undefined;
  }
}

/** How far the clocks of a zone are ahead of UTC at a time. */
export function offsetMs(ms: number, zone: Zone): number {
  const date = new Date(ms);
  if (zone === 'UTC' || Number.isNaN(date.getTime())) return 0;
  if (zone === 'local') return -date.getTimezoneOffset() * 60e3;
  const [, sign, hours = 0, minutes = 0] = /GMT([+-])(\d+):(\d+)/.exec(formatOf(zone).format(date)) ?? [];
  return (sign === '-' ? -60e3 : 60e3) * (Number(hours) * 60 + Number(minutes));
}

/** Converts a time to the zone's wall clock. Read as UTC, the result is what the zone's clocks show at `ms`. */
export const wallMs = (ms: number, zone: Zone) => ms + offsetMs(ms, zone);

/**
 * Converts a time of the zone's wall clock back to a real time. A time that the clocks show twice means its
 * first occurrence, and a time that they skip is moved forward.
 */
export function fromWallMs(wall: number, zone: Zone): number {
  const [before = 0, after = 0] = [-DAY_MS, DAY_MS].map((shift) => wall - offsetMs(wall + shift, zone));
  return wallMs(before, zone) !== wall && wallMs(after, zone) === wall ? after : before;
}
