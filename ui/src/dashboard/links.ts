// The addresses that a dashboard links to.

/** The dashboard that one of Grafana's paths names, such as `/d/UID/slug`. */
const GRAFANA_PATH = /^\.?\/?d\/([\w.-]+)(?:\/[^?#]*)?(?:\?([^#]*))?(?:#.*)?$/;

/**
 * The address for a link of a file, with `added` among its parameters unless it sets them itself. Only http, https and
 * relative addresses have one. `pageParams` go only to the page's own views.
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
  // The page follows such a link without loading again.
  return isOwn ? `./${url.href.slice(folder.length).replace(/&$/, '')}` : url.href;
}
