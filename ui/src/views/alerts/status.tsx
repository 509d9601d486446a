// The line that says how long an alert has been firing, and who is handling it.

import type { Alert } from '../../alerts';
import { nodeNow } from '../../clock';
import type { Escalation } from '../../openapi';
import { lengthText } from '../../time';

const ago = (time: string) => lengthText(nodeNow() - Date.parse(time));
const within = (time: string) => lengthText(Date.parse(time) - nodeNow());

export const escalationText = ({ receiver, at }: Escalation) => `escalates to ${receiver} in ${within(at)}`;

export function Status({ alert: { urgency, activeAt, routing, acknowledgement } }: { alert: Alert }) {
  // A node of an older version doesn't list escalations.
  const escalated = routing?.escalations?.at(-1);
  return (
    <p class="status">
      <span class="faint">
        {urgency === 'pending' ? 'pending' : 'firing'} for {ago(activeAt)}
      </span>
      {urgency === 'expected' && <span class="tag">expected to fire</span>}
      {routing?.silenced && <span class="tag">silenced</span>}
      {routing?.inhibited && <span class="tag">inhibited</span>}
      {acknowledgement && (
        <span class="tag good">
          acknowledged by {acknowledgement.by}
          {acknowledgement.expiresAt && `, expires in ${within(acknowledgement.expiresAt)}`}
        </span>
      )}
      {routing?.deliveries.some(({ state }) => state === 'retrying') && (
        <span class="tag bad">notification failing</span>
      )}
      {escalated && (
        <span class="tag bad">
          escalated to {escalated.receiver} {ago(escalated.at)} ago
        </span>
      )}
      {routing?.nextEscalation && <span class="tag warn">{escalationText(routing.nextEscalation)}</span>}
    </p>
  );
}
