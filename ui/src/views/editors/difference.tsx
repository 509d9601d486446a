// The lines in which the stored version of a document differs from the user's.

import { structuredPatch } from 'diff';
import { useMemo } from 'preact/hooks';
import { plural } from '../../units';

/** The time limit of a comparison. Comparing two large texts that have little in common takes long. */
const TIMEOUT_MS = 1_000;

function Line({ line }: { line: string }) {
  const text = `${line.slice(1)}\n`;
  if (line.startsWith('-')) return <del>{text}</del>;
  return line.startsWith('+') ? <ins>{text}</ins> : <span>{text}</span>;
}

export function Difference({ stored, own }: { stored: string; own: string }) {
  const hunks = useMemo(() => {
    const [before = '', after = ''] = [stored, own].map((text) => `${text.trimEnd()}\n`);
    return structuredPatch('', '', before, after, '', '', { context: 3, timeout: TIMEOUT_MS })?.hunks;
  }, [stored, own]);
  if (!hunks) return <p>The two versions differ in too many lines to compare them.</p>;
  if (hunks.length === 0) return <p>The stored version is the same as yours.</p>;
  return (
    <>
      <p>
        The versions differ in {plural(hunks.length, 'place')}. Replacing the stored one removes the lines
        with −, and adds those with +.
      </p>
      <pre class="difference" role="region" aria-label="Difference" tabIndex={0}>
        {hunks.map(({ oldStart, lines }) => (
          <div key={oldStart}>
            {lines.map((line, at) => (
              <Line key={at} line={line} />
            ))}
          </div>
        ))}
      </pre>
    </>
  );
}
