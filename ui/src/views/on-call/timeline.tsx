// The shifts of a schedule as a row for each person, and as a table.

import type { Shift } from '../../openapi';
import { Fold } from '../../status/parts';
import { type Column, Table } from '../../table';
import { dayText } from '../../time';
import { plural } from '../../units';
import type { Zone } from '../../zone';
import type { Schedule } from './load';
import { atHour, weekdayOf, whenText } from './shifts';

/** The width of the drawing, in its own units. */
const WIDTH = 1_000;
/** The minimum width of a bar, so that even a gap of a few minutes is visible. */
const MIN_BAR = 3;

const kindOf = ({ person, override }: Shift) =>
  person === null ? 'gap' : override === null ? 'shift' : 'override';

const columnsIn = (zone: Zone, last: Shift | undefined): Column<Shift>[] => [
  { title: 'From', cell: ({ start }) => whenText(start, zone) },
  // The last shift is cut off at the end of the list, so its real end may be later.
  {
    title: 'Until',
    cell: (shift) => `${whenText(shift.end, zone)}${shift === last ? ' or later' : ''}`,
    wide: true,
  },
  { title: 'Person', cell: ({ person }) => person ?? 'nobody' },
  {
    title: 'By',
    cell: (shift) => (kindOf(shift) === 'shift' ? `layer ${shift.layer}` : kindOf(shift)),
    wide: true,
  },
  { title: 'Receiver', cell: ({ receiver }) => receiver, wide: true },
];

function Rows({ shifts, zone }: { shifts: Shift[]; zone: Zone }) {
  const [fromMs, toMs] = [Date.parse(shifts[0]?.start ?? ''), Date.parse(shifts.at(-1)?.end ?? '')];
  const xOf = (ms: number) => ((ms - fromMs) / (toMs - fromMs)) * WIDTH;
  const days = [fromMs];
  for (let day = 1; atHour(fromMs, day, 0, zone) < toMs; day++) days.push(atHour(fromMs, day, 0, zone));
  const bar = ({ start, end }: Shift) => {
    const x = xOf(Date.parse(start));
    const width = Math.max(MIN_BAR, xOf(Date.parse(end)) - x);
    return `M${x} 3h${width}v14h${-width}z`;
  };
  const people = [...new Set(shifts.map(({ person }) => person))].sort((a, b) => Number(!a) - Number(!b));
  return (
    <div
      class="timeline"
      role="img"
      aria-label="The next two weeks. The list of shifts has the same content."
    >
      <div class="days">
        {days.map((ms, at) => {
          const width = xOf(days[at + 1] ?? toMs) - xOf(ms);
          // The first and the last day are cut, and may have no room for a label.
          const hasRoom = width > (0.7 * WIDTH) / days.length;
          return (
            <span key={ms} style={{ width: `${(100 * width) / WIDTH}%` }}>
              {hasRoom && <span class="wide">{weekdayOf(ms, zone)} </span>}
              {hasRoom && Number(dayText(ms, zone).slice(-2))}
            </span>
          );
        })}
      </div>
      {people.map((person) => [
        <bdi key={`name ${person}`} title={person ?? undefined}>
          {person ?? <i>nobody</i>}
        </bdi>,
        <svg key={`bars ${person}`} viewBox={`0 0 ${WIDTH} 20`} preserveAspectRatio="none">
          <path class="midnights" d={days.map((ms) => `M${xOf(ms)} 0v20`).join('')} />
          {['shift', 'override', 'gap'].map((kind) => {
            const bars = shifts.filter((shift) => shift.person === person && kindOf(shift) === kind);
            return bars.length > 0 && <path key={kind} class={kind} d={bars.map(bar).join('')} />;
          })}
        </svg>,
      ])}
    </div>
  );
}

export function Timeline({ schedule: { name, shifts, fallback }, zone }: { schedule: Schedule; zone: Zone }) {
  const gaps = shifts.filter(({ person }) => person === null);
  const kinds = new Set(shifts.map(kindOf));
  return (
    <>
      <Rows {...{ shifts, zone }} />
      <ul class="legend">
        {kinds.has('shift') && (
          <li>
            <span class="swatch shift" /> Shift
          </li>
        )}
        {kinds.has('override') && (
          <li>
            <span class="swatch override" /> Override
          </li>
        )}
        {gaps[0] && (
          <li>
            <span class="swatch gap" /> {plural(gaps.length, 'gap')}, in which {fallback} is notified
          </li>
        )}
      </ul>
      <Fold
        summary="List the shifts"
        content={() => (
          <Table caption={`Shifts of ${name}`} rows={shifts} columns={columnsIn(zone, shifts.at(-1))} />
        )}
      />
    </>
  );
}
