// Loads the schedules with their shifts and overrides.

import { type ApiResponse, get, request, withParams } from '../../api';
import { nodeNow } from '../../clock';
import type { OnCall, OnCallSchedule } from '../../openapi';
import { usePolled } from '../../polling';
import { useRequest } from '../../query';
import { DAY_MS } from './shifts';

const POLL_MS = 30_000;
/** The node computes at most 366 days at once. */
const LATER_DAYS = 365;

export type Schedule = OnCallSchedule;

/** Polls the schedules and overrides of the next two weeks. */
export const useOnCall = () =>
  usePolled(POLL_MS, 'on call', async (signal) => {
    const response = await request(withParams('on_call', {}), { signal });
    const { data, warnings = [] }: ApiResponse<OnCall> = await response.json();
    return { ...data, warnings };
  });

/**
 * Loads the schedules of a whole year, because long shifts end after the first two weeks, and overrides may
 * start after them. The response is too large to be polled.
 */
export const useYear = (isWanted: boolean) =>
  useRequest(isWanted ? 'year' : undefined, (signal) =>
    get<OnCall>('on_call', { end: new Date(nodeNow() + LATER_DAYS * DAY_MS).toISOString() }, { signal }),
  );

const endMsOf = (schedule: Schedule) => Date.parse(schedule.shifts.at(-1)?.end ?? '');

/** Returns the shifts of a schedule, followed by its later shifts from `year`. */
export function shiftsOfYear(schedule: Schedule, year: OnCall | undefined) {
  const later = year?.schedules.find(({ name }) => name === schedule.name)?.shifts ?? [];
  return [...schedule.shifts, ...later.filter(({ start }) => Date.parse(start) >= endMsOf(schedule))];
}

/** Returns the polled overrides of the next two weeks, followed by the later overrides from `year`. */
export function overridesOfYear({ schedules, overrides }: OnCall, year: OnCall | undefined) {
  const endMs = Math.max(...schedules.map(endMsOf));
  const later = year?.overrides.filter(
    ({ id, start }) => Date.parse(start) >= endMs && !overrides.some((known) => known.id === id),
  );
  return [...overrides, ...(later ?? [])];
}
