// Lets the browser save text that the web UI has made.

/**
 * How long the file stays available. A browser may begin to read it only after asking the user where to save
 * it.
 */
const KEEP_FILE_MS = 60_000;

export function saveFile(name: string, type: string, parts: string[]) {
  const link = document.createElement('a');
  link.href = URL.createObjectURL(new Blob(parts, { type }));
  link.download = name;
  link.click();
  setTimeout(() => URL.revokeObjectURL(link.href), KEEP_FILE_MS);
}
