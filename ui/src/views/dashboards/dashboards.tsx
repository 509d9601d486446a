// The chunk with everything that shows and edits dashboards.

import styles from '../../styles/dashboards.css?inline';
import { useUrlState } from '../../url_state';
import { Dashboard } from './dashboard';
import { draftKeyOf } from './drafts';
import { DashboardList } from './list';
import { Playlist } from './playlist';

export { SaveChartDialog } from './save_chart_dialog';

// The content security policy forbids a <style> element.
const sheet = new CSSStyleSheet();
sheet.replaceSync(styles);
document.adoptedStyleSheets = [...document.adoptedStyleSheets, sheet];

export function Dashboards() {
  const { params } = useUrlState();
  const uid = params.get('uid') ?? '';
  if (!uid && params.has('play')) return <Playlist />;
  return uid ? (
    <Dashboard key={draftKeyOf(uid) + params.get('revision')} uid={uid} />
  ) : (
    <DashboardList key={draftKeyOf('')} />
  );
}
