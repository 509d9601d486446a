// Requests to the node that serves the web UI. They carry the user's credential, can be aborted, and at most five run
// at once. Without a quorum, reads of metrics, logs and traces use the node's own replicas.

import { watched } from './liveness';
import {
  isReadLocally,
  noteLostQuorum,
  type Signal,
  signalReadBy,
  withLocalRead,
  withoutQuorum,
} from './local_reads';
import { Store } from './store';
import { urlState } from './url_state';

/** Browsers open about six connections to a server. This limit leaves one connection free for navigation. */
const MAX_CONCURRENT = 5;

export type Labels = Record<string, string>;

export class ApiError extends Error {
  constructor(
    readonly status: number,
    message: string,
    /** The API's `errorType`, such as `bad_data` or `timeout`, or `proxy` if a proxy sent the response. */
    readonly kind = '',
    /** The node's error code, such as `disabled`. It is more specific than the status. */
    readonly code = '',
  ) {
    super(message);
  }

  get needsLogin(): boolean {
    return (this.status === 401 || this.status === 403) && this.kind !== 'proxy';
  }

  /** Whether the node says that a Raft group has no quorum or no leader. */
  get lacksQuorum(): boolean {
    return this.code === 'no_quorum' || this.code === 'no_leader';
  }
}

/** The reason why a login is required. The login dialog is open while this is set. */
export const loginPrompt = new Store<string | undefined>(undefined);

/** Whether the node has stopped accepting the login. `caller` then still describes the old login. */
export const isLoginRefused = new Store(false);

/** The login's own tenant, as reported by the node. */
export const ownTenant = new Store('');

/** The tenant that the page shows. It is empty until the login is known, unless the URL names one. */
export const shownTenant = () => urlState().params.get('tenant') || ownTenant.get();

/** Incrementing this repeats every request of the current view. */
export const refreshCount = new Store(0);

export const repeatRequests = () => refreshCount.set(refreshCount.get() + 1);

const CREDENTIAL = 'quorate-authorization';

/** Stores the credential until this tab is closed. */
export function logIn(authorization: string) {
  sessionStorage.setItem(CREDENTIAL, authorization);
  loginPrompt.set(undefined);
  repeatRequests();
}

export function logOut() {
  sessionStorage.removeItem(CREDENTIAL);
}

export function isLoggedIn(): boolean {
  return sessionStorage.getItem(CREDENTIAL) !== null;
}

let running = 0;
const waiting: (() => void)[] = [];

async function turn(signal: AbortSignal | undefined) {
  while (running >= MAX_CONCURRENT) {
    await new Promise<void>((resolve) => waiting.push(resolve));
    if (signal?.aborted) {
      // Pass the free slot on to the next request in the queue.
      waiting.shift()?.();
      signal.throwIfAborted();
    }
  }
  running++;
}

function done() {
  running--;
  waiting.shift()?.();
}

export interface RequestOptions {
  signal?: AbortSignal | undefined;
  method?: 'GET' | 'POST' | 'DELETE';
  /** A value that is sent as JSON. */
  body?: unknown;
  /** JSON text that is sent unchanged. */
  text?: string;
  /** Parameters that are sent as a form. */
  form?: URLSearchParams;
  /** Overrides the tenant of the URL. An empty string selects the login's tenant. */
  tenant?: string;
  /** The `ETag` that the stored object must still have. */
  ifMatch?: string | undefined;
  headers?: Record<string, string>;
}

function headers({ body, text, tenant, ifMatch, headers: more }: RequestOptions): Headers {
  // Other origins can't send `Quorate-Page`, so the node recognises the web UI by it.
  const found = new Headers({ ...more, 'Quorate-Page': '1', Accept: 'application/json' });
  const credential = sessionStorage.getItem(CREDENTIAL);
  if (credential) found.set('Authorization', credential);
  // Always name a tenant. Otherwise the node would choose one, depending on the role that the request needs.
  const scope = tenant || ownTenant.get();
  if (scope) found.set('X-Scope-OrgID', scope);
  if (ifMatch) found.set('If-Match', ifMatch);
  if (body !== undefined || text !== undefined) found.set('Content-Type', 'application/json');
  return found;
}

/** Recognises a proxy's own response: the API never redirects and never responds with HTML or 502. */
function proxyError({ type, status, headers }: Response): ApiError | undefined {
  const isHtml = headers.get('Content-Type')?.startsWith('text/html');
  if (type !== 'opaqueredirect' && status !== 502 && !isHtml) return undefined;
  let what = `rejected the request (${status}). Check its log.`;
  if (status < 400 || status === 401) what = 'requires a login. Reload the page.';
  if (status >= 502) what = `can’t reach the node (${status}). Check that the node is running.`;
  // The browser hides the status of a redirect, so 302 is assumed.
  return new ApiError(status || 302, `A proxy in front of Quorate ${what}`, 'proxy');
}

async function failure(response: Response, credential: string | null): Promise<ApiError> {
  // Replace the node's message, which explains HTTP headers and so only helps authors of clients.
  if (response.status === 401 && !credential) return new ApiError(401, 'This cluster requires a login.');
  const text = await response.text();
  let message = text.trim() || `the node responded with status ${response.status}`;
  let kind = '';
  try {
    const response = JSON.parse(text);
    // Jaeger's API has an object as its error.
    message = response.error?.message ?? response.error ?? response.message ?? message;
    kind = response.errorType ?? '';
  } catch {
    // The body is plain text.
  }
  return new ApiError(response.status, message, kind, response.headers.get('Quorate-Error-Code') ?? '');
}

/** Sends a request like `request`, except that a read never falls back to the node's own replicas. */
export async function requestAsIs(url: string, options: RequestOptions = {}): Promise<Response> {
  const { signal, method = 'GET', body, form } = options;
  // Read the tenant now. The user may switch to another tenant while the request is queued, and the request
  // must still go to the original tenant.
  const tenant = options.tenant ?? shownTenant();
  await turn(signal);
  try {
    const credential = sessionStorage.getItem(CREDENTIAL);
    const sent = fetch(url, {
      method,
      headers: headers({ ...options, tenant }),
      signal: signal ?? null,
      redirect: 'manual',
      body: form ?? options.text ?? (body === undefined ? null : JSON.stringify(body)),
    });
    const response = await watched(sent, repeatRequests).catch((error) => {
      signal?.throwIfAborted();
      throw new ApiError(0, `this node is unreachable (${error.message})`);
    });
    const foreign = proxyError(response);
    if (foreign) throw foreign;
    if (response.ok) return response;
    const error = await failure(response, credential);
    // Ask for a login only if the credential is unchanged. The user may have logged in while the request was
    // running.
    if (error.status === 401 && credential === sessionStorage.getItem(CREDENTIAL)) {
      isLoginRefused.set(true);
      loginPrompt.set(error.message);
    }
    throw error;
  } finally {
    done();
  }
}

/**
 * Reads at the node's default level. Returns undefined as soon as this request or another one finds that
 * there is no quorum.
 */
async function readWithQuorum(
  read: Signal,
  url: string,
  options: RequestOptions,
): Promise<Response | undefined> {
  const { signal } = options;
  signal?.throwIfAborted();
  const attempt = new AbortController();
  signal?.addEventListener('abort', () => attempt.abort(signal.reason));
  const stopWaiting = () => {
    if (isReadLocally(read)) attempt.abort();
  };
  withoutQuorum.listeners.add(stopWaiting);
  try {
    return await requestAsIs(url, { ...options, signal: attempt.signal });
  } catch (error) {
    signal?.throwIfAborted();
    if (attempt.signal.aborted || (error instanceof ApiError && error.lacksQuorum)) return undefined;
    throw error;
  } finally {
    withoutQuorum.listeners.delete(stopWaiting);
  }
}

/** Retries a failed read on the node's own replicas, and makes later reads use those replicas immediately. */
async function fallBack(read: Signal, url: string, options: RequestOptions): Promise<Response> {
  try {
    const response = await requestAsIs(withLocalRead(url), options);
    noteLostQuorum(read);
    return response;
  } catch (error) {
    // A 404 is a valid result of the local read, but it may be true only for this node's copy. So note the
    // lost quorum, as after a success. Other errors say nothing about the quorum.
    if (error instanceof ApiError && error.status === 404) noteLostQuorum(read);
    throw error;
  }
}

/** Sends a request. Throws an `ApiError` unless the response is a success. */
export async function request(url: string, given: RequestOptions = {}): Promise<Response> {
  // Read the tenant now, so that a retry goes to the same tenant even if the user has switched to another
  // one.
  const options = { ...given, tenant: given.tenant ?? shownTenant() };
  const read = signalReadBy(url, options.form);
  if (!read) return requestAsIs(url, options);
  if (isReadLocally(read)) return requestAsIs(withLocalRead(url), options);
  return (await readWithQuorum(read, url, options)) ?? fallBack(read, url, options);
}

export type Params = Record<string, string | number | string[] | undefined>;

export function withParams(path: string, params: Params): string {
  const search = new URLSearchParams();
  for (const [name, value] of Object.entries(params)) {
    for (const one of Array.isArray(value) ? value : value === undefined ? [] : [value])
      search.append(name, String(one));
  }
  return `./api/v1/${path}?${search}`;
}

export interface ApiResponse<T> {
  data: T;
  warnings?: string[];
  infos?: string[];
}

/** Returns the `data` field of a response of the Prometheus API. */
export async function get<T>(path: string, params: Params = {}, options: RequestOptions = {}): Promise<T> {
  const response = await request(withParams(path, params), options);
  if (response.status === 204) throw new ApiError(204, 'the response is empty');
  return ((await response.json()) as ApiResponse<T>).data;
}
