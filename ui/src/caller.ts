// Who is logged in, which tenants they may read, and what time it is on the node.

import { useEffect, useState } from 'preact/hooks';
import { get, isLoginRefused, ownTenant } from './api';
import { clockOffsetMs, nodeNow, offsetOf } from './clock';
import type { Caller } from './openapi';
import { usePolled } from './polling';
import type { View } from './routes';
import { Store } from './store';
import { now, setParams, useUrlState } from './url_state';

/**
 * The polling interval. The offset to the node's clock is measured repeatedly, because the browser's clock
 * may be adjusted at any time.
 */
const POLL_MS = 60_000;
/** The maximum wait for the node's response. A node in trouble must not keep the view from loading. */
const MAX_WAIT_MS = 1_000;
/** The charts are redrawn only if the clock offset changes by more than this. */
const MIN_JUMP_MS = 5_000;

export const caller = new Store<Caller | undefined>(undefined);

export const isLimitedToTenants = ({ name, scopes }: Caller) =>
  name !== null && !scopes.some((scope) => scope.endsWith('@*'));

/** The node writes the kind of a login before its name, as in `person Ann Lee` or `token ci`. */
export const withoutKind = (name: string) => name.slice(name.indexOf(' ') + 1);

/** The key in `localStorage` of the name that the user goes by if the cluster needs no login. */
export const OWN_NAME = 'quorate-name';

async function fetchCaller(signal: AbortSignal) {
  const sentMs = Date.now();
  const found = await get<Caller>('status/caller', {}, { signal, tenant: '' });
  const [before, offset] = [clockOffsetMs.get(), offsetOf(found.time, sentMs, Date.now())];
  clockOffsetMs.set(offset);
  if (Math.abs(offset - before) > MIN_JUMP_MS) now.set(nodeNow());
  ownTenant.set(found.tenant);
  caller.set(found);
  isLoginRefused.set(false);
  return found;
}

/**
 * Returns the tenant to add to a URL that names none, or undefined if the node would choose the right tenant
 * anyway.
 */
function tenantToName(view: View, who: Caller | undefined): string | undefined {
  // A notification's link omits the tenant only if the tenant is `default`. If the view used the login's
  // tenant instead, the alerts would seem resolved.
  if (view === 'acknowledge') return 'default';
  // For a login with several tenants, the node chooses the default tenant even if the login may not read it.
  // Use the login's first tenant in that case.
  return who && isLimitedToTenants(who) && !who.tenants.includes(who.tenant) ? who.tenants[0] : undefined;
}

/**
 * Keeps `caller` and the clock up to date. Returns true as soon as views can send requests with the right
 * tenant and time.
 */
export function useCallerPolling(): boolean {
  const { data, error } = usePolled(POLL_MS, 'caller', fetchCaller);
  const [hasWaited, setWaited] = useState(false);
  useEffect(() => {
    const timer = setTimeout(() => setWaited(true), MAX_WAIT_MS);
    return () => clearTimeout(timer);
  }, []);
  const { view, params } = useUrlState();
  const home = params.get('tenant') ? undefined : tenantToName(view, data);
  useEffect(() => {
    if (home) setParams({ tenant: home }, { replace: true });
  }, [home]);
  return !home && (hasWaited || !!data || !!error);
}
