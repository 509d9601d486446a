// Reads and writes documents at a revision, so that two editors can't overwrite each other.

import { ApiError, type RequestOptions, request } from '../../api';
import type { Version } from './drafts';

/** Returns undefined if nothing is stored at the URL. */
export async function fetchVersion(url: string, options: RequestOptions): Promise<Version | undefined> {
  try {
    const response = await request(url, options);
    const etag = response.headers.get('ETag');
    if (!etag) throw new Error('The response has no ETag. A proxy in front of Quorate may have removed it.');
    const by = response.headers.get('Quorate-Saved-By');
    const atMs = Number(response.headers.get('Quorate-Saved-At'));
    const author = by ? { saved: { by: decodeURIComponent(by), atMs } } : {};
    return { text: await response.text(), etag, ...author };
  } catch (error) {
    if (error instanceof ApiError && error.status === 404 && error.kind !== 'proxy') return undefined;
    throw error;
  }
}

/**
 * Sends a change on the condition that the document is still at the version `base`. If `base` is undefined,
 * the condition is that the document doesn't exist. Returns whether the change was made.
 */
export async function changeAt(base: Version | undefined, url: string, options: RequestOptions) {
  try {
    await request(url, { ...options, headers: base ? { 'If-Match': base.etag } : { 'If-None-Match': '*' } });
    return true;
  } catch (error) {
    if (error instanceof ApiError && error.status === 412) return false;
    throw error;
  }
}
