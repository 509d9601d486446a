// Sends a text to the node for checking while it is typed, and lists the findings.

import { ErrorMessage, StatusIcon } from '../../components';
import type { Checked, Diagnostic } from '../../openapi';
import { useRequest } from '../../query';
import { count } from '../../units';

const TYPING_PAUSE_MS = 400;
const MAX_LISTED = 20;

/**
 * Checks `text` on the node after a pause in typing, unless it is undefined. The returned `checked` is
 * undefined until the node has checked exactly this text.
 */
export function useCheck(
  text: string | undefined,
  check: (text: string, signal: AbortSignal) => Promise<Checked>,
) {
  const { data, error, loading } = useRequest(text, async (signal) => {
    await new Promise((resolve) => setTimeout(resolve, TYPING_PAUSE_MS));
    signal.throwIfAborted();
    return { text, found: await check(text ?? '', signal) };
  });
  return { checked: data?.text === text ? data?.found : undefined, latest: data?.found, error, loading };
}

interface FindingsProps {
  check: ReturnType<typeof useCheck>;
  onLine: (place: Diagnostic) => void;
}

/** The previous findings stay while the next check runs, so that the page doesn't jump with each key. */
export function Findings({ check: { latest, error, loading }, onLine }: FindingsProps) {
  const listed = (state: 'bad' | 'warn', label: string, all: Diagnostic[] = []) =>
    all.length > 0 && (
      <div class={`note ${state}`}>
        <StatusIcon state={state} />
        <ul aria-label={label}>
          {all.slice(0, MAX_LISTED).map((one, at) => (
            <li key={at}>
              <button type="button" class="link" onClick={() => onLine(one)}>
                Line {one.line}
              </button>
              : <bdi>{one.message}</bdi>
            </li>
          ))}
          {all.length > MAX_LISTED && <li>and {count(all.length - MAX_LISTED)} more</li>}
        </ul>
      </div>
    );
  return (
    <div class={`findings ${loading ? 'loading' : ''}`} aria-live="polite">
      {error && <ErrorMessage error={error} />}
      {listed('bad', 'Errors', latest?.errors)}
      {listed('warn', 'Warnings', latest?.warnings)}
    </div>
  );
}

/** Throws the first error, so that a text with errors isn't saved. */
export function assertValid({ errors: [first] }: Checked) {
  if (first) throw new Error(`Nothing was saved, because line ${first.line} has an error: ${first.message}`);
}
