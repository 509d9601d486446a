// The list of overrides, and the dialog that creates one.

import { useState } from 'preact/hooks';
import { ownName } from '../../alerts';
import { request } from '../../api';
import { caller, withoutKind } from '../../caller';
import { nodeNow } from '../../clock';
import { ErrorMessage } from '../../components';
import type { Override, Shift } from '../../openapi';
import { IfMayChange } from '../../roles';
import { Paged } from '../../status/parts';
import { useStore } from '../../store';
import type { Zone } from '../../zone';
import { ActionDialog, isRunning, outcome, runAction } from '../alerts/actions';
import { silenceSpan } from '../alerts/silence_span';
import { SpanFields } from '../alerts/span_fields';
import { presetsOf, whenText } from './shifts';

const OVERRIDES_URL = './api/v1/on_call/overrides';
const PAGE = 20;

/**
 * Returns the person whose name equals the login's name. If the login is a mail address, the part before the
 * `@` may match too.
 */
function ownPerson(people: string[]): string | undefined {
  const login = caller.get()?.name;
  const own = (login ? withoutKind(login) : ownName()).toLowerCase();
  const named = (name: string) => people.find((person) => person.toLowerCase() === name);
  return named(own) ?? named(own.replace(/@.*/, ''));
}

interface EditorProps {
  schedule: string;
  shifts: Shift[];
  people: string[];
  zone: Zone;
  onClose: () => void;
}

export function OverrideEditor({ schedule, shifts, people, zone, onClose }: EditorProps) {
  const presets = presetsOf(shifts, nodeNow(), zone);
  const [fields, setFields] = useState({ person: ownPerson(people) ?? '', comment: '', ...presets.Tonight });
  const change = (changed: Partial<typeof fields>) => setFields((before) => ({ ...before, ...changed }));
  const spanNow = () => silenceSpan(fields.start, fields.end, nodeNow(), zone);
  const [span, last] = [spanNow(), useStore(outcome)];
  const submit = (event: SubmitEvent) => {
    event.preventDefault();
    // A duration counts from the moment of saving.
    const span = spanNow();
    if (typeof span === 'string') return;
    const { person, comment } = fields;
    const end = new Date(span.toMs).toISOString();
    // If the override starts now, no start is sent, so the node uses its own time. The person is then on call
    // at once, even if this clock is slightly ahead.
    const start = span.fromMs > nodeNow() ? new Date(span.fromMs).toISOString() : undefined;
    const body = { schedule, person, start, end, comment: comment.trim(), by: ownName() };
    runAction(async () => {
      await request(OVERRIDES_URL, { method: 'POST', body });
      onClose();
      return {
        text: `${person} is on call from ${start ? whenText(start, zone) : 'now'} until ${whenText(end, zone)}.`,
      };
    });
  };
  // Cancelling clears the outcome, so that a later login doesn't repeat a failed save.
  const cancel = () => {
    outcome.set(undefined);
    onClose();
  };
  return (
    <ActionDialog title={`Override ${schedule}`} onCancel={cancel}>
      <form onSubmit={submit}>
        <label>
          Person
          <select
            required
            value={fields.person}
            onChange={(event) => change({ person: event.currentTarget.value })}
          >
            <option value="">Choose a person</option>
            {people.map((name) => (
              <option key={name} value={name}>
                {name}
              </option>
            ))}
          </select>
        </label>
        <SpanFields typed={fields} presetsLabel="Common times" onChange={change} {...{ span, presets }} />
        <label>
          Comment
          <input
            maxLength={250}
            value={fields.comment}
            onInput={(event) => change({ comment: event.currentTarget.value })}
          />
        </label>
        {last?.error && <ErrorMessage error={last.error} />}
        <div class="buttons">
          <button type="button" onClick={cancel}>
            Cancel
          </button>
          <button type="submit" class="main" disabled={typeof span === 'string' || isRunning(last)}>
            Create override
          </button>
        </div>
      </form>
    </ActionDialog>
  );
}

function OverrideRow({ override, zone }: { override: Override; zone: Zone }) {
  const { id, schedule, person, start, end, createdBy, comment, unused } = override;
  const hasBegun = Date.parse(start) <= nodeNow();
  const remove = () =>
    runAction(async () => {
      await request(`${OVERRIDES_URL}/${encodeURIComponent(id)}`, { method: 'DELETE' });
      return { text: `The override by ${person} ${hasBegun ? 'has ended' : 'is removed'}.` };
    });
  return (
    <li>
      <div>
        <p>
          <b>{person}</b> for {schedule}{' '}
          {unused ? (
            <span class="tag warn">no effect: {unused}</span>
          ) : (
            hasBegun && <span class="tag good">active</span>
          )}
        </p>
        <p>
          {whenText(start, zone)} <span class="until">until {whenText(end, zone)}</span>
        </p>
        <p class="faint">
          {comment && <bdi>{comment} · </bdi>}
          {createdBy}
        </p>
      </div>
      <IfMayChange>
        {' '}
        <button type="button" onClick={remove}>
          {hasBegun ? 'End now' : 'Remove'}
        </button>
      </IfMayChange>
    </li>
  );
}

export function Overrides({ overrides, zone }: { overrides: Override[]; zone: Zone }) {
  if (overrides.length === 0) return null;
  return (
    <section class="sheet" aria-label="Overrides">
      <h2>Overrides</h2>
      <Paged
        class="silences"
        what="overrides"
        items={overrides}
        size={PAGE}
        render={(override) => <OverrideRow key={override.id} {...{ override, zone }} />}
      />
    </section>
  );
}
