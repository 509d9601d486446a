// Loads the lines of a query, page by page.

import { useState } from 'preact/hooks';
import { ApiError } from '../../api';
import { type Line, sizeOf } from '../../logs/lines';
import { type LineSearch, MAX_PAGE_LINES, type Page, searchLines } from '../../logs/requests';
import { useRequest } from '../../query';

/** The view holds at most this many lines, or this many characters. */
export const MAX_LINES = 100_000;
const MAX_SIZE = 128 << 20;
/**
 * The size of the first page, which is small so that it arrives quickly. Each further page doubles the number
 * of loaded lines.
 */
const FIRST_LINES = 200;
const MIN_PAGE_LINES = 800;

export type Search = Omit<LineSearch, 'limit' | 'cursor'>;

interface Pages extends Page {
  search: Search;
  size: number;
  /** The first page, which stands for the whole result. */
  first: Page;
}

export interface PagedLines {
  /** The lines of the last search stay while the next is running, and are absent after an error. */
  lines: Line[] | undefined;
  /** An object whose identity changes with each new result, but not when further pages load. */
  result: object | undefined;
  warnings: string[];
  error: ApiError | undefined;
  /** Whether the search is still running, so that `lines` don't belong to it yet. */
  loading: boolean;
  /** What follows the last line. */
  rest: 'nothing' | 'more' | 'loading' | 'beyond the limit' | ApiError;
  loadMore: (limit?: number) => void;
}

/**
 * Loads a page. If its lines are too large for one response, the node's error says how many fit, and the
 * request is repeated with that limit.
 */
async function pageOf(search: LineSearch, signal: AbortSignal): Promise<Page> {
  try {
    return await searchLines(search, { signal });
  } catch (error) {
    const fitting = error instanceof ApiError && /which are only (\d+) of these/.exec(error.message);
    if (!fitting) throw error;
    return searchLines({ ...search, limit: Number(fitting[1]) }, { signal });
  }
}

const sizeOfAll = (lines: Line[]) => lines.reduce((sum, line) => sum + sizeOf(line), 0);

/** Loads the lines of a search page by page. `key` must change whenever the search does. */
export function usePagedLines(key: string | undefined, search: Search, firstLines = FIRST_LINES): PagedLines {
  const start = useRequest(key, async (signal) => {
    const first = await pageOf({ ...search, limit: firstLines }, signal);
    return { key, pages: { ...first, first, search, size: sizeOfAll(first.lines) } };
  });
  const [lastWanted, setWanted] = useState<{ after: Pages; limit: number; attempt: number }>();
  const loading = start.loading || (!start.error && start.data?.key !== key);
  const wanted = !loading && lastWanted?.after.first === start.data?.pages.first ? lastWanted : undefined;
  const further = useRequest(wanted && String(wanted.attempt), async (signal) => {
    if (!wanted) return undefined;
    const { after, limit } = wanted;
    try {
      const page = await pageOf({ ...after.search, limit, cursor: after.next }, signal);
      const [lines, size] = [after.lines.concat(page.lines), after.size + sizeOfAll(page.lines)];
      return { wanted, pages: { ...after, next: page.next, lines, size } };
    } catch (error) {
      return { wanted, error: error instanceof ApiError ? error : new ApiError(0, String(error)) };
    }
  });
  const outcome = further.data?.wanted === wanted ? further.data : undefined;
  let pages: Pages | undefined = outcome?.pages ?? wanted?.after ?? start.data?.pages;
  if (start.error && !start.loading && start.data?.key !== key) pages = undefined;

  let rest: PagedLines['rest'] = pages?.next ? 'more' : 'nothing';
  if (pages?.next && (pages.lines.length >= MAX_LINES || pages.size >= MAX_SIZE)) rest = 'beyond the limit';
  if (wanted && !outcome?.pages) rest = outcome?.error ?? 'loading';
  const loadMore = (limit = Math.max(MIN_PAGE_LINES, pages?.lines.length ?? 0)) => {
    if (!pages || loading || (rest !== 'more' && !(rest instanceof ApiError))) return;
    const fitting = Math.min(limit, MAX_LINES - pages.lines.length, MAX_PAGE_LINES);
    setWanted({ after: pages, limit: fitting, attempt: (lastWanted?.attempt ?? 0) + 1 });
  };
  const error = start.loading ? undefined : start.error;
  return {
    lines: pages?.lines,
    result: pages?.first,
    warnings: pages?.warnings ?? [],
    error,
    loading,
    rest,
    loadMore,
  };
}
