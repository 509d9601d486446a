// Requests to this node: at most five at a time, with the reader's credential, stopped when nobody waits any more.

import { place } from './place';
import { Store } from './store';

/** Browsers open about six connections to a server; one stays free for what is clicked. */
const MOST_AT_A_TIME = 5;

export type Labels = Record<string, string>;

export class ApiError extends Error {
  constructor(
    readonly status: number,
    message: string,
    /** As the API names it: `bad_data`, `timeout`. Or `proxy`, if the answer isn't the node's. */
    readonly kind = '',
  ) {
    super(message);
  }

  get wantsLogin(): boolean {
    return (this.status === 401 || this.status === 403) && this.kind !== 'proxy';
  }
}

/** Set while the node wants to know who asks, to the reason. */
export const loginWanted = new Store<string | undefined>(undefined);

/** Everything is asked again when it changes. */
export const round = new Store(0);

const CREDENTIAL = 'quorate-authorization';

/** Keeps it for this tab, until that is closed. */
export function logIn(authorization: string) {
  sessionStorage.setItem(CREDENTIAL, authorization);
  loginWanted.set(undefined);
  round.set(round.get() + 1);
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
  while (running >= MOST_AT_A_TIME) {
    await new Promise<void>((resolve) => waiting.push(resolve));
    if (signal?.aborted) {
      // The next in the row has the turn.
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

export interface Ask {
  signal?: AbortSignal | undefined;
  method?: 'GET' | 'POST' | 'DELETE';
  /** Sent as JSON. */
  body?: unknown;
  /** Sent as a form. */
  form?: URLSearchParams;
  /** Another tenant than that of the address. */
  tenant?: string;
}

function headers({ body, tenant }: Ask): Headers {
  // Pages of other origins can't send the first one, so the node knows this one by it.
  const found = new Headers({ 'Quorate-Page': '1', Accept: 'application/json' });
  const credential = sessionStorage.getItem(CREDENTIAL);
  if (credential) found.set('Authorization', credential);
  const scope = tenant ?? place().params.get('tenant');
  if (scope) found.set('X-Scope-OrgID', scope);
  if (body !== undefined) found.set('Content-Type', 'application/json');
  return found;
}

/** The API never redirects and never answers with HTML or 502. */
function byProxy({ type, status, headers }: Response): ApiError | undefined {
  const isHtml = headers.get('Content-Type')?.startsWith('text/html');
  if (type !== 'opaqueredirect' && status !== 502 && !isHtml) return undefined;
  let what = `refuses the request (${status}). Look at its log.`;
  if (status < 400 || status === 401) what = 'wants a login. Reload the page.';
  if (status >= 502) what = `gets no answer from the node (${status}). See whether the node runs.`;
  // A redirect hides its status.
  return new ApiError(status || 302, `A proxy in front of Quorate ${what}`, 'proxy');
}

async function refusal(response: Response, credential: string | null): Promise<ApiError> {
  // The node's own words are about headers, for those who write programs.
  if (response.status === 401 && !credential) return new ApiError(401, 'This cluster needs a login.');
  const text = await response.text();
  let message = text.trim() || `the node answered ${response.status}`;
  let kind = '';
  try {
    const answer = JSON.parse(text);
    message = answer.error ?? answer.message ?? message;
    kind = answer.errorType ?? '';
  } catch {
    // It is a text.
  }
  return new ApiError(response.status, message.replace(/ by X-Scope-OrgID.*/, ' on the overview'), kind);
}

/** The answer to a request, whatever is in it. */
export async function ask(address: string, options: Ask = {}): Promise<Response> {
  const { signal, method = 'GET', body, form } = options;
  await turn(signal);
  try {
    const credential = sessionStorage.getItem(CREDENTIAL);
    const response = await fetch(address, {
      method,
      headers: headers(options),
      signal: signal ?? null,
      redirect: 'manual',
      body: form ?? (body === undefined ? null : JSON.stringify(body)),
    }).catch((error) => {
      signal?.throwIfAborted();
      throw new ApiError(0, `this node doesn't answer (${error.message})`);
    });
    const foreign = byProxy(response);
    if (foreign) throw foreign;
    if (response.ok) return response;
    const error = await refusal(response, credential);
    // Somebody may have logged in meanwhile.
    if (error.status === 401 && credential === sessionStorage.getItem(CREDENTIAL))
      loginWanted.set(error.message);
    throw error;
  } finally {
    done();
  }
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

export interface Answer<T> {
  data: T;
  warnings?: string[];
  infos?: string[];
}

/** `data` of Prometheus's API. */
export async function get<T>(path: string, params: Params = {}, options: Ask = {}): Promise<T> {
  const response = await ask(withParams(path, params), options);
  if (response.status === 204) throw new ApiError(204, 'there is nothing to show');
  return ((await response.json()) as Answer<T>).data;
}
