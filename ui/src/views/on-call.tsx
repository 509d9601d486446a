// The On call view: who is on call now and next, the coming shifts, overrides and calendars.

import { useState } from 'preact/hooks';
import { ErrorMessage, Notes, Placeholder, StatusIcon } from '../components';
import type { Shift } from '../openapi';
import { IfMayChange } from '../roles';
import { Paged } from '../status/parts';
import { useTimeRange } from '../time';
import { urlOf } from '../url_state';
import type { Zone } from '../zone';
import { Notice } from './alerts/actions';
import { Calendars } from './on-call/calendars';
import { overridesOfYear, type Schedule, shiftsOfYear, useOnCall, useYear } from './on-call/load';
import { OverrideEditor, Overrides } from './on-call/overrides';
import { nextOf, whenText } from './on-call/shifts';
import { Timeline } from './on-call/timeline';

const PAGE = 20;

const EXAMPLE = `people:
  - {name: ann, receiver: ann-phone}
  - {name: bob, receiver: bob-phone}
receivers:
  - name: db-on-call
    on_call:
      location: Europe/Berlin
      fallback: db-team
      layers:
        - name: weekly
          people: [ann, bob]
          start: 2027-01-04 09:00
          shift: 1w`;

function NoSchedules() {
  return (
    <section class="sheet">
      <h2>No schedule is defined.</h2>
      <p>
        A schedule is a receiver that notifies whoever is on call. Add people and a schedule to the{' '}
        <a href={urlOf('notifications')}>notification configuration</a>, and name the schedule in a route or
        in an escalation step. Each person and the fallback need an ordinary receiver.
      </p>
      <pre>{EXAMPLE}</pre>
    </section>
  );
}

function Who({ shift: { person, receiver } }: { shift: Shift }) {
  if (person !== null) return <b>{person}</b>;
  return (
    <>
      <StatusIcon state="warn" /> <b>nobody</b>, so {receiver} is notified
    </>
  );
}

interface ScheduleProps {
  schedule: Schedule;
  /** The shifts, which continue beyond those in the schedule. */
  shifts: Shift[];
  people: string[];
  zone: Zone;
}

function ScheduleSheet({ schedule, shifts, people, zone }: ScheduleProps) {
  const [isEditing, setEditing] = useState(false);
  const [current, second, next] = [shifts[0], shifts[1], nextOf(shifts)];
  return (
    <li>
      <section class="sheet" aria-label={schedule.name}>
        <header>
          <h2>
            <bdi>{schedule.name}</bdi>
          </h2>
          <IfMayChange>
            <button type="button" onClick={() => setEditing(true)}>
              Take a shift
            </button>
          </IfMayChange>
        </header>
        {current && (
          <dl>
            <dt>Now</dt>
            <dd>
              <Who shift={current} />{' '}
              {current.override !== null && (
                <span class="tag">
                  override{second && second !== next && ` until ${whenText(second.start, zone)}`}
                </span>
              )}{' '}
              <span class="until">until {next ? whenText(next.start, zone) : 'further notice'}</span>
            </dd>
            {next && <dt>Next</dt>}
            {next && (
              <dd>
                <Who shift={next} />
              </dd>
            )}
          </dl>
        )}
        <Timeline {...{ schedule, zone }} />
      </section>
      {isEditing && (
        <OverrideEditor
          schedule={schedule.name}
          onClose={() => setEditing(false)}
          {...{ shifts, people, zone }}
        />
      )}
    </li>
  );
}

export default function OnCall() {
  const { zone } = useTimeRange();
  const { data, error } = useOnCall();
  const hasSchedules = !!data?.schedules.length;
  const year = useYear(hasSchedules);
  const problem = error ?? year.error;
  const people = data?.people.map(({ name }) => name) ?? [];
  return (
    <>
      <h1 class={year.loading ? 'loading' : ''}>On call</h1>
      {problem && <ErrorMessage error={problem} />}
      <Notes notes={data?.warnings ?? []} />
      {!data && !error && <Placeholder height={200} />}
      {data && !hasSchedules && <NoSchedules />}
      {data && hasSchedules && (
        <>
          <p class="faint">Times are in {zone === 'local' ? 'your local time' : zone}.</p>
          <Paged
            class="schedules"
            what="schedules"
            items={data.schedules}
            size={PAGE}
            render={(schedule) => (
              <ScheduleSheet
                key={schedule.name}
                shifts={shiftsOfYear(schedule, year.data)}
                {...{ schedule, people, zone }}
              />
            )}
          />
        </>
      )}
      {data && <Overrides overrides={overridesOfYear(data, year.data)} zone={zone} />}
      {data && hasSchedules && <Calendars people={data.people} />}
      <Notice />
    </>
  );
}
