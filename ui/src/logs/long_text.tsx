// A text that needs the full width and its line breaks, such as a stack trace, in the details of a line or a span.

import { useRef, useState } from 'preact/hooks';
import { count } from '../units';
import { LineText } from './line_text';

/** The maximum length of a value that fits into one row with its name. */
const MAX_SHORT_LENGTH = 80;
/** A text that is longer than this is shown in full only on request, because its layout takes a moment. */
const MAX_FIRST_LENGTH = 10_000;

export const isLong = (value: string): boolean => value.length > MAX_SHORT_LENGTH || value.includes('\n');

interface LongTextProps {
  text: string;
  /** Global regular expressions, whose matches are marked. */
  highlights?: RegExp[] | undefined;
}

export function LongText({ text, highlights }: LongTextProps) {
  const box = useRef<HTMLPreElement>(null);
  const [isWanted, setWanted] = useState(false);
  const isWhole = isWanted || text.length <= MAX_FIRST_LENGTH;
  const showAll = () => {
    setWanted(true);
    // The button is about to disappear, so move the keyboard focus to the text instead of losing it.
    box.current?.focus();
  };
  return (
    <div class="long-text">
      <pre ref={box} tabIndex={0}>
        <LineText {...{ text, highlights }} max={isWhole ? text.length : MAX_FIRST_LENGTH} keepsBreaks />
      </pre>
      {!isWhole && (
        <button type="button" class="link" onClick={showAll}>
          Show all {count(text.length)} characters
        </button>
      )}
    </div>
  );
}
