// Who is logged in, which tenants they may read, and what time it is on the node.

import { useEffect, useState } from 'preact/hooks';
import { get, isLoginRefused, ownTenant } from './api';
import { clockOffsetMs, nodeNow, offsetOf } from './clock';
import type { Caller } from './openapi';
import { usePolled } from './polling';
import type { View } from './routes';
import { Store } from './store';
import { now, setParams, useUrlState } from './url_state';

/** The browser's clock may be set at any time. */
const POLL_MS = 60_000;
/** A node in trouble must not keep the view from loading. */
const MAX_WAIT_MS = 1_000;
/** A smaller change of the offset isn't worth drawing all charts again. */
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

/** The tenant that a URL without one has to name, because the node would choose a wrong one. */
function tenantToName(view: View, who: Caller | undefined): string | undefined {
  // A notification's link omits the tenant only if it is `default`. If the view used the login's tenant
  // instead, the alerts would seem resolved.
  if (view === 'acknowledge') return 'default';
  // The node takes the default tenant for a login with several tenants, even if that login may not read it.
  return who && isLimitedToTenants(who) && !who.tenants.includes(who.tenant) ? who.tenants[0] : undefined;
}

/** Keeps `caller` and the clock up to date. Returns true once a view would ask for the right tenant and time. */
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
