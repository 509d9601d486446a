// The fields and records of CSV files.

/**
 * A spreadsheet runs a cell that starts with `=`, `+`, `-` or `@`, unless an apostrophe comes first. Depending on its
 * settings, a cell also starts after a semicolon, a tab or a line break, whatever the quotes say.
 */
export function textField(text: string): string {
  const inert = text.replace(/(^|[;\t\r\n])(?=[ "\\]*[=+\-@])/g, "$1'");
  return `"${inert.replaceAll('"', '""')}"`;
}

export const record = (fields: string[]) => `${fields.join(',')}\r\n`;
