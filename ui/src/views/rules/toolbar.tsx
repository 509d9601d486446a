// What can be done with a group of the Rules view.

import { useState } from 'preact/hooks';
import type { RuleGroup } from '../../openapi';
import { useMayChangeRules, useShownTenant } from '../../roles';
import { urlOf } from '../../url_state';
import { LazyEditors } from '../editors/lazy';
import { isEditable } from './origin';
import type { GroupId } from './requests';

export function GroupToolbar({ group: { file: namespace, name, language } }: { group: RuleGroup }) {
  const tenant = useShownTenant();
  const mayChange = useMayChangeRules();
  const [action, setAction] = useState<'export' | 'delete'>();
  const id: GroupId = { tenant, namespace, name, language: language === 'logql' ? 'logql' : 'promql' };
  const props = { id, onClose: () => setAction(undefined) };
  const link = (wanted: string, title: string) => (
    <a class="button" href={urlOf('rules', { action: wanted, namespace, group: name, language })}>
      {title}
    </a>
  );
  const mayEdit = mayChange && isEditable(namespace);
  return (
    <div class="controls group-actions" role="group" aria-label={`Group ${name}`}>
      {mayEdit && link('edit', 'Edit')}
      {mayChange && link('copy', 'Copy')}
      <button type="button" onClick={() => setAction('export')}>
        Export
      </button>
      {mayEdit && (
        <button type="button" onClick={() => setAction('delete')}>
          Delete
        </button>
      )}
      {action === 'export' && <LazyEditors render={({ ExportGroup }) => <ExportGroup {...props} />} />}
      {action === 'delete' && <LazyEditors render={({ DeleteGroup }) => <DeleteGroup {...props} />} />}
    </div>
  );
}
