// The fields and records of CSV files.

/**
 * Quotes a text, and prevents formula injection. A spreadsheet evaluates a cell that starts with `=`, `+`,
 * `-` or `@`, unless an apostrophe comes first. Depending on its settings, the spreadsheet also starts a new
 * cell after a semicolon, a tab or a line break, even inside quotes.
 */
export function textField(text: string): string {
  const inert = text.replace(/(^|[;\t\r\n])(?=[ "\\]*[=+\-@])/g, "$1'");
  return `"${inert.replaceAll('"', '""')}"`;
}

export const record = (fields: string[]) => `${fields.join(',')}\r\n`;
