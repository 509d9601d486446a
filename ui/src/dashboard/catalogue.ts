// Finds dashboards: by words, tags and folders, and the favourites of this browser.

import { Store, useStore } from '../store';
import { urlState } from '../url_state';
import type { Summary } from './requests';

/**
 * The prefix of the tag that names a dashboard's folder. As a tag, the folder is preserved when the file is
 * exported or copied.
 */
export const FOLDER = 'folder:';

export const folderOf = (tags: string[]) =>
  tags.find((tag) => tag.startsWith(FOLDER))?.slice(FOLDER.length) ?? '';

export const plainTags = (tags: string[]) =>
  [...new Set(tags)].filter((tag) => tag && !tag.startsWith(FOLDER));

export const withFolder = (tags: string[], folder: string) => [
  ...plainTags(tags),
  ...(folder ? [FOLDER + folder] : []),
];

/**
 * Returns the dashboards that have every search word in their title or tags, and that have every tag of the
 * filter.
 */
export function matching(all: Summary[], filter: { search: string; tags: string[] }): Summary[] {
  const words = filter.search.toLowerCase().split(/\s+/);
  return all.filter(({ title, tags }) => {
    const searched = [title, folderOf(tags), ...plainTags(tags)].join(' ').toLowerCase();
    return words.every((word) => searched.includes(word)) && filter.tags.every((tag) => tags.includes(tag));
  });
}

const changes = new Store(0);

const starredKey = () => `quorate-starred ${urlState().params.get('tenant') ?? ''}`;

/** The uids are separated by spaces, which a uid can't contain. */
const starred = () => (localStorage.getItem(starredKey()) ?? '').split(' ').filter(Boolean);

/** The uids of the tenant's favourites. */
export function useStarred(): string[] {
  useStore(changes);
  return starred();
}

export function setStarred(uid: string, isOn: boolean) {
  const others = starred().filter((other) => other !== uid);
  localStorage.setItem(starredKey(), [...others, ...(isOn ? [uid] : [])].join(' '));
  changes.set(changes.get() + 1);
}
