// The last queries, in this browser alone.

const KEY = 'quorate-recent';
const MOST = 12;

export function recent(): string[] {
  try {
    const kept: unknown = JSON.parse(localStorage.getItem(KEY) ?? '[]');
    return Array.isArray(kept) ? kept.filter((query) => typeof query === 'string') : [];
  } catch {
    return [];
  }
}

export function remember(query: string) {
  const kept = [query, ...recent().filter((old) => old !== query)].slice(0, MOST);
  try {
    localStorage.setItem(KEY, JSON.stringify(kept));
  } catch {
    // A full or forbidden storage costs the list, nothing else.
  }
}
