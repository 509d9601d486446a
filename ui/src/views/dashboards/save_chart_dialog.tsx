// The dialog that saves a chart of Explore as a panel of a new or an existing dashboard.

import { useState } from 'preact/hooks';
import { ErrorMessage, Notes } from '../../components';
import { newDashboard, withNewPanel, withSettings } from '../../dashboard/edit';
import { type ExploredChart, panelOfChart } from '../../dashboard/explored';
import { modelOf, sourceOf } from '../../dashboard/model';
import {
  getDashboard,
  listDashboards,
  type Summary,
  saveDashboard,
  shownText,
} from '../../dashboard/requests';
import { useRequest } from '../../query';
import { navigate, urlOf } from '../../url_state';
import { SelectField, TextField } from './fields';
import { FormDialog } from './parts';

export function SaveChartDialog({ chart, onClose }: { chart: ExploredChart; onClose: () => void }) {
  const { data: all = [], error } = useRequest('dashboards', listDashboards);
  const [title, setTitle] = useState(chart.queries[0]?.slice(0, 100) ?? '');
  const [uid, setUid] = useState('');
  const [newTitle, setNewTitle] = useState('');
  const [saved, setSaved] = useState<Summary>();
  const save = async () => {
    const stored = uid ? await getDashboard(uid) : undefined;
    const model = stored ? withSettings(modelOf(shownText(stored)), { uid }) : newDashboard(newTitle.trim());
    const source = sourceOf(withNewPanel(model, panelOfChart(chart, title)));
    setSaved(await saveDashboard(source, stored?.revision ?? 0));
  };
  if (saved) {
    const open = () => navigate(urlOf('dashboards', { uid: saved.uid }));
    return (
      <FormDialog title="Saved" action="Open the dashboard" dismiss="Close" onSubmit={open} onClose={onClose}>
        <p role="status">
          The chart is now a panel of “<bdi>{saved.title}</bdi>”.
        </p>
      </FormDialog>
    );
  }
  const options = all.map((summary): [string, string] => [summary.uid, summary.title]);
  return (
    <FormDialog title="Save to a dashboard" action="Save" onSubmit={save} onClose={onClose}>
      <TextField label="Title of the panel" value={title} onInput={setTitle} />
      <SelectField
        label="Dashboard"
        value={uid}
        onInput={setUid}
        options={[['', 'A new dashboard'], ...options]}
      />
      {!uid && (
        <TextField label="Title of the new dashboard" required value={newTitle} onInput={setNewTitle} />
      )}
      {chart.isNarrowed && (
        <Notes
          notes={[
            'The panel will show all series of the query, also those that you filtered out or hid. To leave them out, add label matchers to the query.',
          ]}
        />
      )}
      {error && <ErrorMessage error={error} />}
    </FormDialog>
  );
}
