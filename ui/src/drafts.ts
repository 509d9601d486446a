// The unsaved work of all editors. It survives leaving the view, a reload and a new sign-in. It is discarded
// when the tab is closed or the user signs out.

import { useLayoutEffect } from 'preact/hooks';
import { Store } from './store';

/** How the drafts of one editor get into the browser's storage. */
interface Keeping<T, K> {
  /** Whether losing the draft would lose work. */
  hasWork: (draft: T) => boolean;
  /** Returns the part of a draft that is stored, as JSON. That part must contain no secret. */
  kept: (draft: T) => K;
  /** Returns whether the stored form holds all of the draft. The default is true. */
  isWhole?: (draft: T) => boolean;
  restored: (kept: K) => T;
}

const STORAGE_PREFIX = 'quorate-drafts ';

/** The editors that are loaded. */
const editors: { hasWork: () => boolean; areKept: boolean; clear: () => void }[] = [];
let isComingBack = false;

addEventListener('beforeunload', (event) => {
  // Warn about unsaved work on every unload. Closing the tab loses its storage, and the browser doesn't say
  // whether the tab is being closed or only reloaded.
  if (!isComingBack && hasUnsavedWork()) event.preventDefault();
  isComingBack = false;
});

export const hasUnsavedWork = () => editors.some((editor) => editor.hasWork());

/** Whether all unsaved work would be back after a reload. */
export const isAllWorkKept = () => editors.every((editor) => editor.areKept);

/** Lets the user leave the page once without being asked, because the navigation will lead back here. */
export function expectReturn() {
  isComingBack = true;
}

/** Discards all drafts, so that the next user of this tab finds none. */
export function discardAllDrafts() {
  for (const editor of editors) editor.clear();
  for (const key of Object.keys(sessionStorage))
    if (key.startsWith(STORAGE_PREFIX)) sessionStorage.removeItem(key);
}

/** The drafts of one editor. The key of each draft includes its tenant. */
export class Drafts<T, K = T> extends Store<ReadonlyMap<string, T>> {
  private readonly storageKey: string;
  /** Whether all unsaved work is in the browser's storage, which may be full. */
  areKept = true;

  constructor(
    name: string,
    private readonly keeping: Keeping<T, K>,
  ) {
    super(new Map());
    this.storageKey = STORAGE_PREFIX + name;
    this.set(this.restore());
    editors.push(this);
  }

  hasWork(): boolean {
    return [...this.get().values()].some(this.keeping.hasWork);
  }

  clear() {
    this.set(new Map());
  }

  put(key: string, draft: T | undefined) {
    const all = new Map(this.get());
    if (draft) all.set(key, draft);
    else all.delete(key);
    this.set(all);
    this.keep();
  }

  private keep() {
    const withWork = [...this.get()].filter(([, draft]) => this.keeping.hasWork(draft));
    const kept = withWork.map(([key, draft]) => [key, this.keeping.kept(draft)]);
    // The old value is removed first, so that it can't come back if the new one doesn't fit.
    sessionStorage.removeItem(this.storageKey);
    try {
      if (kept.length > 0) sessionStorage.setItem(this.storageKey, JSON.stringify(kept));
      this.areKept = withWork.every(([, draft]) => this.keeping.isWhole?.(draft) ?? true);
    } catch {
      this.areKept = false;
    }
  }

  private restore(): Map<string, T> {
    try {
      const kept: [string, K][] = JSON.parse(sessionStorage.getItem(this.storageKey) ?? '[]');
      return new Map(kept.map(([key, draft]) => [key, this.keeping.restored(draft)]));
    } catch {
      // The stored drafts can't be read, because another version of the web UI wrote them.
      return new Map();
    }
  }
}

/**
 * Asks for confirmation before a link leads away from unsaved changes, unless `keepsDraft` returns true for
 * the link.
 */
export function useLeaving(
  isUnsaved: boolean,
  what: string,
  discard: () => void,
  keepsDraft = (link: HTMLAnchorElement) => link.hasAttribute('data-keeps-draft'),
) {
  useLayoutEffect(() => {
    if (!isUnsaved) return;
    const ask = (event: MouseEvent) => {
      const link =
        event.target instanceof Element && event.target.closest<HTMLAnchorElement>('a[href^="./"]');
      if (!link || keepsDraft(link) || event.metaKey || event.ctrlKey || event.shiftKey) return;
      if (confirm(`${what} has unsaved changes. Discard them?`)) discard();
      else event.preventDefault();
    };
    addEventListener('click', ask, true);
    return () => removeEventListener('click', ask, true);
  }, [isUnsaved, what, discard, keepsDraft]);
}
