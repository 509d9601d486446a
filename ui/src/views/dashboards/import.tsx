// The dialog that takes a dashboard file, shows what the node's check finds in it, and stores it.

import { useState } from 'preact/hooks';
import { Notes, StatusIcon } from '../../components';
import {
  checkDashboard,
  listDashboards,
  type Report,
  type Summary,
  saveDashboard,
} from '../../dashboard/requests';
import { count, plural } from '../../units';
import { navigate, urlOf } from '../../url_state';
import { CodeField } from './fields';
import { FormDialog } from './parts';

function Findings({ report, replaced }: { report: Report; replaced: Summary | undefined }) {
  const { title, panels, shown, problems, warnings } = report;
  const replacing =
    replaced &&
    `This replaces the dashboard “${replaced.title}”, which has the same uid. To keep both, change the uid in the file.`;
  return (
    <div class="dash-findings" role="status">
      <p>
        <StatusIcon state={shown === panels ? 'good' : 'warn'} />{' '}
        <b>
          <bdi>{title}</bdi>
        </b>
        : {count(shown)} of {plural(panels, 'panel')} can be shown.
      </p>
      {problems.length > 0 && (
        <ul tabIndex={0} aria-label="Panels that can’t be shown">
          {problems.map(({ path, title, missing }) => (
            <li key={path}>
              <bdi>{title || path}</bdi> <span class="faint">needs {missing.join(', ')}</span>
            </li>
          ))}
        </ul>
      )}
      <Notes notes={replacing ? [...warnings, replacing] : warnings} />
    </div>
  );
}

export function ImportDialog({ onClose }: { onClose: () => void }) {
  const [source, setSource] = useState('');
  const [file, setFile] = useState<File>();
  const [checked, setChecked] = useState<{ text: string; report: Report; replaced: Summary | undefined }>();
  const submit = async () => {
    if (checked) {
      const { uid } = await saveDashboard(checked.text, checked.replaced?.revision ?? 0).catch((error) => {
        // After a conflict, the user has to see again what would be replaced.
        if (error.status === 409) setChecked(undefined);
        throw error;
      });
      return navigate(urlOf('dashboards', { uid }));
    }
    // `file.text()` would drop a byte order mark, and the stored file would differ.
    const text = file
      ? new TextDecoder('utf-8', { ignoreBOM: true }).decode(await file.arrayBuffer())
      : source;
    if (text.trim() === '') throw new Error('Choose a file, or paste its JSON.');
    const [report, all] = await Promise.all([checkDashboard(text), listDashboards()]);
    setChecked({ text, report, replaced: all.find(({ uid }) => uid === report.uid) });
  };
  const choose = ({ currentTarget: input }: { currentTarget: HTMLInputElement }) => {
    setFile(input.files?.[0]);
    setChecked(undefined);
  };
  const paste = (text: string) => {
    setSource(text);
    setChecked(undefined);
  };
  const action = checked ? (checked.replaced ? 'Replace' : 'Save') : 'Check';
  return (
    <FormDialog title="Import a dashboard" action={action} onSubmit={submit} onClose={onClose}>
      <label>
        A file that Grafana exported
        <input type="file" accept=".json,application/json" onChange={choose} />
      </label>
      {!file && (
        <CodeField label="Or paste its JSON" rows={checked ? 4 : 10} value={source} onInput={paste} />
      )}
      {checked && <Findings {...checked} />}
    </FormDialog>
  );
}
