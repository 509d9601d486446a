// What an editor shows when somebody else has saved first.

import type { ComponentChildren } from 'preact';
import { useLayoutEffect, useRef } from 'preact/hooks';
import { StatusIcon } from '../../components';
import { currentZone, timeText } from '../../time';
import { Difference } from './difference';
import type { Version } from './drafts';

interface ConflictProps {
  /** What happened, as a sentence. */
  reason: string;
  /** The stored document, or undefined if it was deleted. */
  stored: Version | undefined;
  /** The user's version. */
  own: string;
  /** The buttons. */
  children: ComponentChildren;
}

export function Conflict({ reason, stored, own, children }: ConflictProps) {
  const box = useRef<HTMLElement>(null);
  useLayoutEffect(() => box.current?.focus(), [stored?.text]);
  const saved = stored?.saved;
  return (
    <section ref={box} class="note warn conflict" aria-label="Conflict" tabIndex={-1}>
      <StatusIcon state="warn" />
      <div>
        <p role="alert">
          <b>{reason}</b> Nothing was saved, and your version is still in the editor.
        </p>
        {saved && (
          <p>
            The stored version was saved at {timeText(saved.atMs, currentZone())} by <bdi>{saved.by}</bdi>.
          </p>
        )}
        {stored && <Difference stored={stored.text} own={own} />}
        <div class="controls">{children}</div>
      </div>
    </section>
  );
}
