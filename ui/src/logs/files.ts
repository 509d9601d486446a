// Lines as the records of a file.

import { record, textField } from '../csv';
import { type Line, levelOf, rfc3339 } from './lines';
import { selectorOf } from './logql';
import { piecesOf } from './text';

/**
 * Writes a line as plain text. Escape sequences are removed, because the file may be printed to a terminal.
 * Continuation lines are indented.
 */
function textRecord({ timeNs, text }: Line): string {
  const pieces = piecesOf(text.replace(/\r?\n$/, ''), [], true);
  const plain = pieces.map(({ text, isControl }) => (isControl ? `‹${text}›` : text)).join('');
  return `${rfc3339(timeNs)} ${plain.replaceAll('\n', '\n\t')}\n`;
}

/** Writes a line as JSON, in the format of `quorate logs export`. */
const jsonRecord = ({ timeNs, labels, metadata, parsed, text }: Line) =>
  `${JSON.stringify({ time: rfc3339(timeNs), text, labels, metadata, parsed })}\n`;

function csvRecord(line: Line): string {
  const { timeNs, labels, metadata, parsed, text } = line;
  const texts = [selectorOf(labels), selectorOf({ ...metadata, ...parsed }), text];
  return record([rfc3339(timeNs), levelOf(line), ...texts.map(textField)]);
}

export const FORMATS = {
  text: { title: 'Text', extension: 'txt', type: 'text/plain', head: '', record: textRecord },
  json: { title: 'JSON lines', extension: 'jsonl', type: 'application/jsonl', head: '', record: jsonRecord },
  csv: {
    title: 'CSV',
    extension: 'csv',
    type: 'text/csv',
    head: record(['time', 'level', 'labels', 'fields', 'text']),
    record: csvRecord,
  },
};

export type Format = keyof typeof FORMATS;

export const recordsOf = (lines: Line[], format: Format) => [
  FORMATS[format].head,
  ...lines.map(FORMATS[format].record),
];
