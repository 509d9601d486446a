// Leads back to the rule groups that were left unsaved.

import { StatusIcon } from '../../components';
import { useShownTenant } from '../../roles';
import { useStore } from '../../store';
import { ruleDrafts } from './drafts';

export function UnsavedRules() {
  const tenant = useShownTenant();
  return [...useStore(ruleDrafts)]
    .filter(([, draft]) => draft.tenant === tenant)
    .map(([key, { url, base }]) => (
      <div key={key} class="note warn">
        <StatusIcon state="warn" />
        <div>
          {base ? `Your changes to the group “${base.name}” are` : 'Your new rule is'} not saved yet.{' '}
          <a href={url}>Back to the rule</a>
        </div>
      </div>
    ));
}
