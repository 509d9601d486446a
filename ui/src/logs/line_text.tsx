// The text of a line, with its colours and matches. Invisible characters are shown by name.

import { useMemo } from 'preact/hooks';
import { count } from '../units';
import { type Piece, piecesOf } from './text';

/**
 * The maximum number of pieces in a text, each of which becomes an element. The rest of the text has no
 * colours or highlights.
 */
const MAX_PIECES = 2_000;

function Part({ piece: { text, colour, isBold, isControl, isMatch } }: { piece: Piece }) {
  if (isControl) return <span class="control">{text}</span>;
  if (isMatch) return <mark>{text}</mark>;
  if (colour === undefined && !isBold) return text;
  return (
    <span class={`${colour === undefined ? '' : `ansi-${colour}`} ${isBold ? 'bold' : ''}`}>{text}</span>
  );
}

interface LineTextProps {
  text: string;
  /** The maximum number of characters that are shown. Further characters are only counted. */
  max?: number;
  /** Global regular expressions. */
  highlights?: RegExp[] | undefined;
  keepsBreaks?: boolean;
}

export function LineText({
  text: whole,
  max = whole.length,
  highlights,
  keepsBreaks = false,
}: LineTextProps) {
  return useMemo(() => {
    const text = whole.replace(/\r?\n$/, '');
    const pieces = piecesOf(text.slice(0, max), highlights ?? [], keepsBreaks);
    const rest = pieces.slice(MAX_PIECES).map(({ text, isControl }) => (isControl ? `‹${text}›` : text));
    return (
      <span class="line-text">
        {pieces.slice(0, MAX_PIECES).map((piece, at) => (
          <Part key={at} piece={piece} />
        ))}
        {rest.join('')}
        {text.length > max && <span class="cut">… {count(text.length - max)} more characters</span>}
        {text === '' && <span class="cut">empty line</span>}
      </span>
    );
  }, [whole, max, highlights, keepsBreaks]);
}
