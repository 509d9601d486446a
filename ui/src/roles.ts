// What the login's roles allow in the current tenant. The node enforces them; views only hide what would be refused.

import type { ComponentChildren } from 'preact';
import { ownTenant } from './api';
import { caller } from './caller';
import { useStore } from './store';
import { useUrlState } from './url_state';

/** The tenant that the page shows. */
export function useShownTenant(): string {
  const own = useStore(ownTenant);
  return useUrlState().params.get('tenant') || own;
}

/** Whether the login may change rules and the notification configuration. It is undefined until the login is known. */
export function useMayChangeRules(): boolean | undefined {
  const who = useStore(caller);
  const tenant = useShownTenant();
  const enough = ['rules', 'admin'].flatMap((role) => [`${role}@*`, `${role}@${tenant}`]);
  return who && (who.name === null || who.scopes.some((scope) => enough.includes(scope)));
}

/** Shows its buttons unless the login is known to lack the role `rules`. */
export const IfMayChange = ({ children }: { children: ComponentChildren }) =>
  useMayChangeRules() === false ? null : children;
