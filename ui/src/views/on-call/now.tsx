// The line of the Alerts view that says who is on call.

import { count } from '../../units';
import { urlOf } from '../../url_state';
import { useOnCall } from './load';

const MAX_NAMED = 4;

export function OnCallNow() {
  const { data, error } = useOnCall();
  const schedules = data?.schedules ?? [];
  // Two errors are not shown: a missing login, which the list of alerts already asks for, and disabled
  // schedules, which a cluster reports until its upgrade is finalized.
  if (error ? error.needsLogin || error.code === 'disabled' : schedules.length === 0) return null;
  return (
    <p class="on-call-now">
      <a href={urlOf('on-call')}>On call:</a>
      {error ? (
        <span class="faint">unknown ({error.message})</span>
      ) : (
        schedules.slice(0, MAX_NAMED).map(({ name, fallback, shifts: [shift] }) => (
          <span key={name}>
            <b>{shift?.person ?? `nobody, so ${fallback}`}</b> <span class="faint">for {name}</span>
          </span>
        ))
      )}
      {!error && schedules.length > MAX_NAMED && (
        <span class="faint">and {count(schedules.length - MAX_NAMED)} more</span>
      )}
    </p>
  );
}
