// The addresses that a dashboard links to.

/** Matches the path of a dashboard in Grafana, such as `/d/UID/slug`. */
const GRAFANA_PATH = /^\.?\/?d\/([\w.-]+)(?:\/[^?#]*)?(?:\?([^#]*))?(?:#.*)?$/;

/**
 * Resolves a link of a dashboard file. Returns undefined unless the link is http, https or relative. The
 * parameters in `added` are appended, except those that the link already sets. `pageParams` are appended in
 * the same way, but only if the link leads to a view of the web UI.
 */
export function addressOf(
  given: string,
  base: string,
  added = new URLSearchParams(),
  pageParams = new URLSearchParams(),
): string | undefined {
  const [, uid, query = ''] = GRAFANA_PATH.exec(given.trim()) ?? [];
  const target = uid ? `./dashboards?uid=${uid}&${query}` : given.trim();
  if (target === '' || !URL.canParse(target, base)) return undefined;
  const url = new URL(target, base);
  if (url.protocol !== 'http:' && url.protocol !== 'https:') return undefined;
  const folder = new URL('./', base).href;
  const isOwn = url.href.startsWith(folder);
  const own = new Set(url.searchParams.keys());
  for (const [name, value] of [...added, ...(isOwn ? pageParams : [])])
    if (!own.has(name)) url.searchParams.append(name, value);
  // A link within the web UI stays relative, so that following it doesn't reload the page.
  return isOwn ? `./${url.href.slice(folder.length).replace(/&$/, '')}` : url.href;
}
