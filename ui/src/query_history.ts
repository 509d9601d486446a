// The query history, which is stored in the browser.

const KEY = 'quorate-recent';
const MAX_SHOWN = 12;

export function recent(): string[] {
  try {
    const kept: unknown = JSON.parse(localStorage.getItem(KEY) ?? '[]');
    return Array.isArray(kept) ? kept.filter((query) => typeof query === 'string') : [];
  } catch {
    return [];
  }
}

export function addToHistory(query: string) {
  const kept = [query, ...recent().filter((old) => old !== query)].slice(0, MAX_SHOWN);
  try {
    localStorage.setItem(KEY, JSON.stringify(kept));
  } catch {
    // If the storage is full or disabled, only the history is lost.
  }
}
